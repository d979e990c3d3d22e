/** The HTTP status codes that a check accepts, such as `200-299,404`. */

/** Inclusive ranges of status codes. */
export type StatusRanges = readonly (readonly [number, number])[];

/** 2xx and 3xx. Redirects are accepted but not followed. */
export const DEFAULT_STATUS_RANGES: StatusRanges = [[200, 399]];

/** Returns undefined unless `text` is a list of status codes from 100 to 599. */
export function parseStatuses(text: string): StatusRanges | undefined {
  const ranges = text.split(',').map((part): [number, number] => {
    const [, first, last = first] = /^([1-5]\d\d)(?:-([1-5]\d\d))?$/.exec(part.replaceAll(' ', '')) ?? [];
    return [Number(first), Number(last)];
  });
  return ranges.every(([first, last]) => first <= last) ? ranges : undefined;
}

export function formatStatuses(ranges: StatusRanges): string {
  return ranges.map(([first, last]) => (first === last ? `${first}` : `${first}-${last}`)).join(',');
}
