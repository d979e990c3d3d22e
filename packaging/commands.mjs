/**
 * Inputs for generating the man pages and shell completions. This file is bundled because `npm ci --omit=dev` does not
 * install its dependencies.
 */
export { beyond, listApis, version3 } from '../ctl/cli/catalog.ts';
export { completion } from '../ctl/cli/completion.ts';
export { completionScript, SHELLS } from '../ctl/cli/completion-scripts.ts';
export { fullProgram } from '../ctl/cli/program.ts';
export { Context } from '../ctl/context/context.ts';
