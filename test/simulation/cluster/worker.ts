/**
 * Worker process that runs seeds on request. If given the name of a planted bug as an argument, it applies that bug
 * before loading the code.
 */
import { installPatches } from './patch-loader.ts';
import { findPlantedBug } from './planted-bugs.ts';
import type { Task } from './seed-run.ts';

const name = process.argv[2];
const plantedBug = name === undefined ? undefined : findPlantedBug(name);
if (plantedBug?.patches !== undefined) installPatches(plantedBug.patches);

const { runSeed } = await import('./seed-run.ts');
const bug = plantedBug?.bug === undefined ? undefined : (await import('./bugs.ts')).BUGS[plantedBug.bug];

process.on('message', (task: Task) => {
  process.send!(runSeed(task, bug?.()));
});
process.on('disconnect', () => process.exit());
