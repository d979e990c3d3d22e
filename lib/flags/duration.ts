/** Parses and formats durations. Values are in milliseconds. */

const UNIT_MS = { ns: 1e-6, us: 1e-3, µs: 1e-3, ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const;
const DURATION_PART_PATTERN = /(\d+(?:\.\d*)?)(ns|us|µs|ms|s|m|h|d)/g;

/**
 * Parses a duration setting such as `300ms`, `1h30m`, `1d`, `10 s` or `0`. Any other bare number is invalid unless
 * `bareUnit` specifies its unit. Returns undefined if `value` is not a duration.
 */
export function parseDuration(value: string | number, bareUnit?: 'ms' | 's'): number | undefined {
  if (typeof value === 'number') {
    return bareUnit !== undefined && Number.isFinite(value) && value >= 0 ? value * UNIT_MS[bareUnit] : undefined;
  }
  const text = value.replace(/\s/g, '');
  // A fractional value such as 1.5 is unlikely to mean milliseconds.
  const isBare = bareUnit === 's' ? /^\d+(?:\.\d+)?$/.test(text) : bareUnit === 'ms' && /^\d+$/.test(text);
  return isBare ? parseDuration(Number(text), bareUnit) : sumParts(text);
}

/**
 * Accepts only Go's time.ParseDuration syntax, without a sign. Use this for protocols shared with other
 * implementations.
 */
export function parseGoDuration(text: string): number | undefined {
  return text.includes('d') ? undefined : sumParts(text);
}

/** Uses the largest Go duration unit that divides the value evenly. */
export function formatDuration(ms: number): string {
  if (ms === 0) return '0';
  const unit = (['h', 'm', 's'] as const).find((name) => ms % UNIT_MS[name] === 0) ?? 'ms';
  return `${ms / UNIT_MS[unit]}${unit}`;
}

/** Formats a duration like Go: `1.234567ms`, `2.5s`. */
export function formatGoDuration(ms: number): string {
  if (ms === 0) return '0s';
  if (ms >= 60_000) {
    const minutes = Math.floor(ms / 60_000);
    const hours = Math.floor(minutes / 60);
    return `${hours > 0 ? `${hours}h` : ''}${minutes % 60}m${formatDecimal((ms % 60_000) / 1_000, 9)}s`;
  }
  if (ms >= 1_000) return `${formatDecimal(ms / 1_000, 9)}s`;
  if (ms >= 1) return `${formatDecimal(ms, 6)}ms`;
  return `${formatDecimal(ms * 1_000, 3)}µs`;
}

function formatDecimal(value: number, digits: number): string {
  return value.toFixed(digits).replace(/\.?0+$/, '');
}

function sumParts(text: string): number | undefined {
  if (text === '0') return 0;
  if (!/^(?:\d+(?:\.\d*)?(?:ns|us|µs|ms|s|m|h|d))+$/.test(text)) return undefined;
  let total = 0;
  for (const [, count, unit] of text.matchAll(DURATION_PART_PATTERN))
    total += Number(count) * UNIT_MS[unit as keyof typeof UNIT_MS];
  return total;
}
