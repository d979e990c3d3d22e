import { createRunner, type Run } from './observers/build.ts';
import { observeCommands } from './observers/commands.ts';
import { observeDaemons } from './observers/daemons.ts';
import { observeExports } from './observers/exports.ts';

/** Lists the exports, commands, flags, routes and metrics of the built checkout in the directory `build`. */
export async function observeSurface(build: string, run: Run = createRunner(build)): Promise<string[]> {
  return [...(await observeCommands(run)), ...observeExports(build), ...(await observeDaemons(build))];
}
