/** Finds the canaries that leave a resource's files as they were, although its templates may read the changed keys. */
import { isDeepStrictEqual } from 'node:util';

interface RenderedFiles {
  /** Identifies the content of each file, or is undefined for a file that has not been rendered. */
  readonly outputVersions: readonly (string | undefined)[];
}

interface Effect {
  readonly release: number;
  readonly before: RenderedFiles['outputVersions'];
  /** Decided once, because later renders also reflect other changes. */
  isUnchanged?: boolean;
}

export class CanaryEffects {
  /** The last canary of each prefix that the renderer reads. */
  readonly #effects = new WeakMap<RenderedFiles, Map<string, Effect>>();

  /** Must be called before the templates see the canary's values. */
  noteStart(files: RenderedFiles, prefix: string, release: number): void {
    const effects = this.#effects.get(files) ?? new Map<string, Effect>();
    this.#effects.set(files, effects.set(prefix, { release, before: files.outputVersions }));
  }

  /** `runs` are the releases that the files were rendered with, and `isSettled` means that no render is pending. */
  listUnchanged(files: RenderedFiles, runs: Readonly<Record<string, number>>, isSettled: boolean): string[] {
    const unchanged: string[] = [];
    for (const [prefix, effect] of this.#effects.get(files) ?? []) {
      if (runs[prefix] !== effect.release) continue;
      if (isSettled) effect.isUnchanged ??= isDeepStrictEqual(effect.before, files.outputVersions);
      if (effect.isUnchanged) unchanged.push(prefix);
    }
    return unchanged;
  }
}
