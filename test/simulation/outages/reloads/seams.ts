/** Connects the renderer to simulated programs and file events. Everything else in it is production code. */
import type { Patch } from '../../cluster/patch-loader.ts';

export const SEAMS: readonly Patch[] = [
  { file: 'lib/process/command', find: 'new ProcessGroup(', replace: 'globalThis.simulated.spawn(' },
  { file: 'confd/reload/supervised-child', find: 'new Program(', replace: 'globalThis.simulated.spawn(' },
  {
    file: 'confd/resources/conf-directory',
    find: 'watcher = watch(',
    replace: 'watcher = globalThis.simulated.watch(',
  },
];
