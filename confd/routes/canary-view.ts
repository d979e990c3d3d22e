/** Describes a route's canaries in the terms that the proxies' templates need. */
import { createHash } from 'node:crypto';
import type { Claim } from '../../model/routes/claims.ts';
import { splitRoute } from '../../model/routes/split.ts';
import { listServers } from '../../model/routes/upstream.ts';
import type { RouteCanary, RouteServer } from '../templates/sources/routes.ts';

const DRAW_DIGITS = 5;
/** Each request draws a number below this one. */
export const DRAW_RANGE = 16 ** DRAW_DIGITS;
/** The cookie lasts longer than any analysis. */
export const PIN_ATTRIBUTES = 'Max-Age=600; Path=/; HttpOnly';
export const UNPIN_ATTRIBUTES = 'Max-Age=0; Path=/; HttpOnly';

/** Matches the start of a hexadecimal text whose first digits are less than `threshold`. */
export function formatDrawPattern(threshold: number): string {
  const digits = threshold.toString(16).padStart(DRAW_DIGITS, '0');
  const choices = [...digits].flatMap((digit, at) =>
    digit === '0' ? [] : `${digits.slice(0, at)}[${'0123456789abcdef'.slice(0, Number.parseInt(digit, 16))}]`,
  );
  return `(?:${choices.join('|')})`;
}

/** `all` are the route's servers. */
export function toCanaryView(claim: Claim, all: readonly RouteServer[]): RouteCanary | undefined {
  const { analysis, service } = claim;
  const split = analysis && splitRoute(claim, analysis);
  if (analysis === undefined || split === undefined) return undefined;
  // An address that both sides have belongs to the baseline.
  const names = new Set(listServers(split.baseline).map(({ name }) => name));
  const [servers, baseline] = [all.filter(({ name }) => !names.has(name)), all.filter(({ name }) => names.has(name))];
  if (servers.length === 0) return undefined;
  const threshold = Math.max(1, Math.floor(Math.min(analysis.share, split.fullShare) * DRAW_RANGE));
  const cookie = `roster_canary_${createHash('sha256').update(service).digest('hex').slice(0, 8)}`;
  const token = `analysis-${analysis.since}`;
  return {
    servers,
    baseline,
    threshold,
    drawPattern: formatDrawPattern(threshold),
    cookie,
    token,
    pinCookie: `${cookie}=${token}; ${PIN_ATTRIBUTES}`,
    unpinCookie: `${cookie}=; ${UNPIN_ATTRIBUTES}`,
  };
}
