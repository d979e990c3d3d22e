/**
 * Inputs for generating the man pages and shell completions. This file is bundled because `npm ci --omit=dev` does not
 * install its dependencies.
 */
export { listApis, ROSTER_GROUPS, V3_GROUPS } from '../ctl/cli/catalog.ts';
export { generateCompletion } from '../ctl/cli/completion.ts';
export { renderCompletionScript, SHELLS } from '../ctl/cli/completion-scripts.ts';
export { formatOverview } from '../ctl/cli/help.ts';
export { buildFullProgram } from '../ctl/cli/program.ts';
export { Context } from '../ctl/context/context.ts';
export { TUTORIAL_HELP } from '../server/config/tutorial.ts';
