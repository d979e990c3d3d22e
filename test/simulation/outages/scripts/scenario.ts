/** Runs one script. README.md describes the format. */
import type { Prng } from '../../../../core/util/prng.ts';
import { toErrorMessage } from '../../../../lib/log/log.ts';
import { Violation } from '../../cluster/violation.ts';
import type { Journal } from '../journal.ts';
import type { Task } from '../task.ts';
import { COMMANDS } from './commands.ts';
import { World } from './world.ts';

const SEPARATOR = '----';

/** Resolves to the script with its actual traces in place of the expected ones. */
export async function run(_prng: Prng, { script = '' }: Task, journal: Journal): Promise<string> {
  const world = new World(journal);
  await world.store.start();
  const output: string[] = [];
  let isInTrace = false;
  let isChecked = false;
  for (const [index, line] of script.trimEnd().split('\n').entries()) {
    isInTrace &&= line !== '';
    if (isInTrace) continue;
    output.push(line);
    if (line === '' || line.startsWith('#')) continue;
    isInTrace = isChecked = line === SEPARATOR;
    if (isInTrace) output.push(...world.trace.take());
    else await runCommand(world, line, index + 1);
  }
  if (!isChecked) throw new Violation('script', `the last command is not followed by ${SEPARATOR}`);
  return `${output.join('\n')}\n`;
}

async function runCommand(world: World, line: string, lineNumber: number): Promise<void> {
  const [name = '', ...args] = line.trim().split(/\s+/);
  world.journal.note('SCRIPT', line);
  try {
    if (!Object.hasOwn(COMMANDS, name)) throw new Error(`unknown command; use ${Object.keys(COMMANDS).join(', ')}`);
    await COMMANDS[name]!(world, args);
  } catch (error) {
    throw new Violation('script', `line ${lineNumber} (${line}): ${toErrorMessage(error)}`);
  }
}
