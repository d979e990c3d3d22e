/**
 * Tracks the files that a service failed to load even though it works with the previous ones, and when they can be
 * retried. `contents` always identifies the combined content of all of a resource's files.
 */

/** Backoff before rejected content is retried. It doubles from the minimum up to the maximum. */
export const REJECTION_BACKOFF_MS_MIN = 60_000;
export const REJECTION_BACKOFF_MS_MAX = 3_600_000;

export interface ReloadRejection {
  readonly contents: string;
  readonly atMs: number;
  readonly backoffMs: number;
}

/** `earlier` is the previous rejection, if the service has not loaded anything since. */
export function createRejection(contents: string, atMs: number, earlier: ReloadRejection | undefined): ReloadRejection {
  const pauseMs =
    earlier === undefined ? REJECTION_BACKOFF_MS_MIN : Math.min(earlier.backoffMs * 2, REJECTION_BACKOFF_MS_MAX);
  return { contents, atMs, backoffMs: pauseMs };
}

function findBackoffEndMs(rejection: ReloadRejection | undefined, contents: string): number {
  return rejection?.contents === contents ? rejection.atMs + rejection.backoffMs : 0;
}

export function isBackingOff(rejection: ReloadRejection | undefined, contents: string, nowMs: number): boolean {
  return nowMs < findBackoffEndMs(rejection, contents);
}

export class RejectionTracker {
  /** The last rejected output of new template versions, along with those versions. */
  #templateRejection: (ReloadRejection & { readonly templates: readonly unknown[]; readonly error: Error }) | undefined;
  /** The last rejected output of already accepted template versions. */
  #keyRejection: ReloadRejection | undefined;
  /** Content that the service failed to load when it also failed to load the previous files. */
  #serviceFailure: string | undefined;

  /** Why the service rejected the new template versions. */
  get error(): Error | undefined {
    return this.#templateRejection?.error;
  }

  /** Records that the service rejected the output of new template versions. */
  recordTemplateRejection(templates: readonly unknown[], contents: string, error: Error, nowMs: number): void {
    this.#templateRejection = { ...createRejection(contents, nowMs, this.#templateRejection), templates, error };
  }

  /**
   * Records that the service rejected the output of accepted template versions, which means that the keys are at fault.
   */
  recordKeyRejection(contents: string, nowMs: number): void {
    this.#keyRejection = createRejection(contents, nowMs, this.#keyRejection);
  }

  /** Allows the next retry of rejected keys. If it fails too, the backoff keeps growing. */
  allowRetry(): void {
    this.#keyRejection &&= { ...this.#keyRejection, atMs: Number.NEGATIVE_INFINITY };
  }

  /** Records that the service could load neither these files nor the previous ones. */
  recordServiceFailure(contents: string): void {
    this.#serviceFailure = contents;
  }

  /** Whether restoring the previous files is known not to help. */
  isServiceAtFault(contents: string): boolean {
    return this.#serviceFailure === contents;
  }

  /**
   * Records that the service has loaded its files. `isNewest` means that they came from the newest template versions.
   */
  recordLoad(isNewest: boolean): void {
    this.#keyRejection = undefined;
    this.#serviceFailure = undefined;
    if (isNewest) this.#templateRejection = undefined;
  }

  /** Until when the accepted template versions replace the newest ones. Zero if those were not rejected. */
  findTemplateRetryMs(templates: readonly unknown[], contents: string): number {
    const rejection = this.#templateRejection;
    if (rejection === undefined || rejection.contents === contents) return findBackoffEndMs(rejection, contents);
    // Different keys may fix the template, but each attempt can interrupt the service, so do not retry on every change.
    const isSame = templates.every((template, index) => template === rejection.templates[index]);
    return isSame ? rejection.atMs + REJECTION_BACKOFF_MS_MIN : 0;
  }

  /** The earliest time to retry these files. Zero if they were not rejected. */
  findRetryMs(contents: string): number {
    return Math.max(
      findBackoffEndMs(this.#templateRejection, contents),
      findBackoffEndMs(this.#keyRejection, contents),
    );
  }
}
