/**
 * Tracks the files that a service failed to load even though it works with the previous ones, and when they can be
 * retried. `contents` always identifies the combined content of all of a resource's files.
 */

/** Backoff before rejected content is retried. It doubles from the minimum up to the maximum. */
export const REFUSED_MIN_MS = 60_000;
export const REFUSED_MAX_MS = 3_600_000;

export interface Refusal {
  readonly contents: string;
  readonly atMs: number;
  readonly pauseMs: number;
}

/** `earlier` is the previous rejection, if the service has not loaded anything since. */
export function refusal(contents: string, atMs: number, earlier: Refusal | undefined): Refusal {
  const pauseMs = earlier === undefined ? REFUSED_MIN_MS : Math.min(earlier.pauseMs * 2, REFUSED_MAX_MS);
  return { contents, atMs, pauseMs };
}

export function holds(refused: Refusal | undefined, contents: string, nowMs: number): boolean {
  return refused?.contents === contents && nowMs < refused.atMs + refused.pauseMs;
}

export class Refusals {
  /** The last rejected output of new template versions, along with those versions. */
  #ofTemplates: (Refusal & { readonly templates: readonly unknown[]; readonly error: Error }) | undefined;
  /** The last rejected output of already accepted template versions. */
  #ofKeys: Refusal | undefined;
  /** Content that the service failed to load when it also failed to load the previous files. */
  #ofService: string | undefined;

  /** Why the service rejected the new template versions. */
  get error(): Error | undefined {
    return this.#ofTemplates?.error;
  }

  /** Records that the service rejected the output of new template versions. */
  refuseTemplates(templates: readonly unknown[], contents: string, error: Error, nowMs: number): void {
    this.#ofTemplates = { ...refusal(contents, nowMs, this.#ofTemplates), templates, error };
  }

  /**
   * Records that the service rejected the output of accepted template versions, which means that the keys are at fault.
   */
  refuseKeys(contents: string, nowMs: number): void {
    this.#ofKeys = refusal(contents, nowMs, this.#ofKeys);
  }

  /** Records that the service could load neither these files nor the previous ones. */
  blameService(contents: string): void {
    this.#ofService = contents;
  }

  /** Whether restoring the previous files is known not to help. */
  isServiceToBlame(contents: string): boolean {
    return this.#ofService === contents;
  }

  /**
   * Records that the service has loaded its files. `isNewest` means that they came from the newest template versions.
   */
  load(isNewest: boolean): void {
    this.#ofKeys = undefined;
    this.#ofService = undefined;
    if (isNewest) this.#ofTemplates = undefined;
  }

  /** Whether to use the accepted template versions instead of the newest ones. */
  prefersAccepted(templates: readonly unknown[], contents: string, nowMs: number): boolean {
    const refused = this.#ofTemplates;
    if (refused === undefined) return false;
    if (refused.contents === contents) return holds(refused, contents, nowMs);
    // Different keys may fix the template, but each attempt can interrupt the service, so do not retry on every change.
    const isSame = templates.every((template, index) => template === refused.templates[index]);
    return isSame && nowMs < refused.atMs + REFUSED_MIN_MS;
  }

  /** Whether it is too early to retry these files. */
  mustWait(contents: string, nowMs: number): boolean {
    return holds(this.#ofTemplates, contents, nowMs) || holds(this.#ofKeys, contents, nowMs);
  }
}
