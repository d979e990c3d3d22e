/**
 * Remembers which files a service could not load although it works with the previous ones, and when they may be tried
 * again. `contents` always identifies the content of all files of a resource.
 */

/** Delay before refused content is tried again; doubles from the minimum to the maximum. */
export const REFUSED_MIN_MS = 60_000;
export const REFUSED_MAX_MS = 3_600_000;

export interface Refusal {
  readonly contents: string;
  readonly atMs: number;
  readonly pauseMs: number;
}

/** `earlier`: the refusal before this one, after which the service has loaded nothing else. */
export function refusal(contents: string, atMs: number, earlier: Refusal | undefined): Refusal {
  const pauseMs = earlier === undefined ? REFUSED_MIN_MS : Math.min(earlier.pauseMs * 2, REFUSED_MAX_MS);
  return { contents, atMs, pauseMs };
}

export function holds(refused: Refusal | undefined, contents: string, nowMs: number): boolean {
  return refused?.contents === contents && nowMs < refused.atMs + refused.pauseMs;
}

export class Refusals {
  /** The last refused files that new versions of templates have made, with these versions. */
  #ofTemplates: (Refusal & { readonly templates: readonly unknown[]; readonly error: Error }) | undefined;
  /** The last refused files that accepted versions of templates have made. */
  #ofKeys: Refusal | undefined;
  /** Files that the service could not load, and the previous ones neither. */
  #ofService: string | undefined;

  /** Why the service has refused the new versions of the templates. */
  get error(): Error | undefined {
    return this.#ofTemplates?.error;
  }

  /** Reports files of new versions of templates. */
  refuseTemplates(templates: readonly unknown[], contents: string, error: Error, nowMs: number): void {
    this.#ofTemplates = { ...refusal(contents, nowMs, this.#ofTemplates), templates, error };
  }

  /** Reports files of accepted versions of templates, so that the keys are at fault. */
  refuseKeys(contents: string, nowMs: number): void {
    this.#ofKeys = refusal(contents, nowMs, this.#ofKeys);
  }

  /** Reports files that the service could not load, and the previous ones neither. */
  blameService(contents: string): void {
    this.#ofService = contents;
  }

  /** Whether restoring the previous files is known to be of no use. */
  isServiceToBlame(contents: string): boolean {
    return this.#ofService === contents;
  }

  /** Reports that the service has loaded its files. `isNewest`: they come from the newest versions of the templates. */
  load(isNewest: boolean): void {
    this.#ofKeys = undefined;
    this.#ofService = undefined;
    if (isNewest) this.#ofTemplates = undefined;
  }

  /** Whether the accepted versions of templates should be used instead of these newest ones. */
  prefersAccepted(templates: readonly unknown[], contents: string, nowMs: number): boolean {
    const refused = this.#ofTemplates;
    if (refused === undefined) return false;
    if (refused.contents === contents) return holds(refused, contents, nowMs);
    // Other keys may mend the template. But each attempt can interrupt the service, so not every change is one.
    const isSame = templates.every((template, index) => template === refused.templates[index]);
    return isSame && nowMs < refused.atMs + REFUSED_MIN_MS;
  }

  /** Whether it is too early to try these files again. */
  mustWait(contents: string, nowMs: number): boolean {
    return holds(this.#ofTemplates, contents, nowMs) || holds(this.#ofKeys, contents, nowMs);
  }
}
