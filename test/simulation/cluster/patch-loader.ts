/**
 * A module loader that plants bugs by patching module source, so that production code needs no bug switches. If the
 * search string does not occur exactly once, the code has changed and the patch must be updated.
 */
import module, { type LoadFnOutput, type LoadHook } from 'node:module';

/** Replaces `find` with `replace` in the compiled `file`, such as `core/raft/leadership`. */
export interface Patch {
  readonly file: string;
  readonly find: string;
  readonly replace: string;
}

type SyncLoadHook = (
  url: string,
  context: object,
  next: (url: string, context: object) => LoadFnOutput,
) => LoadFnOutput;

let patches: readonly Patch[] = [];

export function initialize(data: readonly Patch[]): void {
  patches = data;
}

export function applyPatch(text: string, { file, find, replace }: Patch): string {
  const pieces = text.split(find);
  if (pieces.length !== 2) throw new Error(`canary: ${pieces.length - 1} times in ${file}: ${find}`);
  return pieces.join(replace);
}

function patchModule(url: string, loaded: LoadFnOutput): LoadFnOutput {
  const matching = patches.filter(({ file }) => url.endsWith(`/${file}.js`));
  if (matching.length === 0) return loaded;
  return { ...loaded, source: matching.reduce(applyPatch, Buffer.from(loaded.source as Uint8Array).toString()) };
}

export const load: LoadHook = async (url, context, nextLoad) => patchModule(url, await nextLoad(url, context));

/** Patches the modules that are imported later. Node.js 20 needs a loader thread, which is slow to start. */
export function installPatches(data: readonly Patch[]): void {
  initialize(data);
  const { registerHooks } = module as { registerHooks?: (hooks: { load: SyncLoadHook }) => void };
  if (registerHooks === undefined) module.register(import.meta.url, { data });
  else registerHooks({ load: (url, context, nextLoad) => patchModule(url, nextLoad(url, context)) });
}
