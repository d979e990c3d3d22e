/**
 * What the manual pages and shell completions are made from. Bundled, because `npm ci --omit=dev` does not install the
 * packages that it uses.
 */
export { beyond, listApis, version3 } from '../ctl/catalogue.ts';
export { Context } from '../ctl/context.ts';
export { fullProgram } from '../ctl/program.ts';
export { completion } from '../ctl/shell/completion.ts';
export { completionScript, SHELLS } from '../ctl/shell/completion-scripts.ts';
