/** The HTTP statuses that a check accepts, like `200-299,404`. */

/** The first and the last status of each range. */
export type StatusRanges = readonly (readonly [number, number])[];

/** Success and redirects, which are not followed. */
export const STATUSES_DEFAULT: StatusRanges = [[200, 399]];

/** Returns undefined if the text is not a list of statuses from 100 to 599. */
export function parseStatuses(text: string): StatusRanges | undefined {
  const ranges = text.split(',').map((part): [number, number] => {
    const [, first, last = first] = /^([1-5]\d\d)(?:-([1-5]\d\d))?$/.exec(part.replaceAll(' ', '')) ?? [];
    return [Number(first), Number(last)];
  });
  return ranges.every(([first, last]) => first <= last) ? ranges : undefined;
}

export function statusesText(ranges: StatusRanges): string {
  return ranges.map(([first, last]) => (first === last ? `${first}` : `${first}-${last}`)).join(',');
}
