/**
 * A module loader that plants bugs by patching module source, so that production code needs no bug switches. If the
 * search string does not occur exactly once, the code has changed and the patch must be updated.
 */
import { type LoadFnOutput, registerHooks } from 'node:module';

/** Replaces `find` with `replace` in the compiled `file`, such as `core/raft/leadership`. */
export interface Patch {
  readonly file: string;
  readonly find: string;
  readonly replace: string;
}

export function applyPatch(text: string, { file, find, replace }: Patch): string {
  const pieces = text.split(find);
  if (pieces.length !== 2) throw new Error(`canary: ${pieces.length - 1} times in ${file}: ${find}`);
  return pieces.join(replace);
}

function patchModule(patches: readonly Patch[], url: string, loaded: LoadFnOutput): LoadFnOutput {
  const matching = patches.filter(({ file }) => url.endsWith(`/${file}.js`));
  if (matching.length === 0) return loaded;
  return { ...loaded, source: matching.reduce(applyPatch, Buffer.from(loaded.source as Uint8Array).toString()) };
}

/** Patches the modules that are imported later. */
export function installPatches(patches: readonly Patch[]): void {
  registerHooks({ load: (url, context, nextLoad) => patchModule(patches, url, nextLoad(url, context)) });
}
