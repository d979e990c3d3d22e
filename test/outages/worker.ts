/** A process that runs seeds on request. Its optional argument names a bug to plant before the product is loaded. */
import { register } from 'node:module';
import { findBug } from './bugs.ts';
import { installPlatform } from './platform/install.ts';
import type { Task } from './task.ts';

const name = process.argv[2];
if (name !== undefined) register('../sim/patch-loader.js', import.meta.url, { data: findBug(name).patches });
installPlatform();

const { runSeed } = await import('./scenario.ts');

process.on('message', (task: Task) => void runSeed(task).then((outcome) => process.send!(outcome)));
process.on('disconnect', () => process.exit());
