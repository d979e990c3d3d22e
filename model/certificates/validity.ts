/** The points in a certificate's life at which Roster acts. */

export const DAY_MS = 86_400_000;
/** Bounds both margins, which would otherwise be months long for a purchased certificate. */
const MARGIN_MS_MAX = 30 * DAY_MS;

/** In Unix milliseconds. */
export interface Validity {
  readonly validFromMs: number;
  readonly validToMs: number;
}

export const measureLifetime = ({ validFromMs, validToMs }: Validity): number => validToMs - validFromMs;

export const isValidAt = ({ validFromMs, validToMs }: Validity, nowMs: number): boolean =>
  validFromMs <= nowMs && nowMs <= validToMs;

const findMarginStart = (validity: Validity, share: number): number =>
  validity.validToMs - Math.min(measureLifetime(validity) * share, MARGIN_MS_MAX);

/** When renewal is due, unless the CA suggests another time. */
export const findDueTime = (validity: Validity): number => findMarginStart(validity, 1 / 3);

/** When renewal is overdue. */
export const findOverdueTime = (validity: Validity): number => findMarginStart(validity, 1 / 6);
