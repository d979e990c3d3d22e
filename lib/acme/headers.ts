import type { HttpResponse } from './transport.ts';

export function parseHttpDate(text: string | undefined): number | undefined {
  // Date.parse accepts almost anything, and reads the obsolete format without a zone as local time.
  if (text === undefined || !/^[A-Z][a-z]{2,8},? .* \d\d:\d\d:\d\d (?:GMT|\d{4})$/.test(text)) return undefined;
  const ms = Date.parse(text.endsWith('GMT') ? text : `${text} GMT`);
  return Number.isNaN(ms) ? undefined : ms;
}

/** A date is relative to the response's own Date header, or else to `nowMs`. */
export function parseRetryAfter({ headers }: HttpResponse, nowMs: number): number | undefined {
  const text = headers['retry-after'];
  if (text !== undefined && /^\d{1,10}$/.test(text)) return Number(text) * 1_000;
  const atMs = parseHttpDate(text);
  return atMs === undefined ? undefined : Math.max(0, atMs - (parseHttpDate(headers.date) ?? nowMs));
}

/** RFC 8555, section 6.5.1, requires clients to ignore an invalid nonce. */
export function parseNonce({ headers }: HttpResponse): string | undefined {
  const nonce = headers['replay-nonce'];
  return nonce !== undefined && /^[\w-]{1,1024}$/.test(nonce) ? nonce : undefined;
}
