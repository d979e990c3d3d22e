/**
 * Parses If-Match and If-None-Match. A key's ETag is its mod_revision, so each condition becomes a comparison in the
 * write transaction. This module does not access the store.
 */
import type { ByteString } from '../../../core/util/bytes.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import * as m from '../../../core/wire/messages.ts';
import { badRequest } from './errors.ts';

/** `*` matches any existing key. Otherwise, the key must be at one of the listed revisions. */
export type Match = '*' | readonly number[];

export interface Conditions {
  readonly match: Match | undefined;
  readonly noneMatch: Match | undefined;
}

/** Maximum number of revisions per header. */
const MATCHES_MAX = 100;

export function formatEtag(revision: number): string {
  return `"${revision}"`;
}

/** Throws a RosterError if a header is invalid. */
export function parseConditions(header: (name: string) => string | undefined): Conditions {
  return { match: parseMatchHeader('If-Match', header), noneMatch: parseMatchHeader('If-None-Match', header) };
}

function parseMatchHeader(name: string, header: (name: string) => string | undefined): Match | undefined {
  const value = header(name)?.trim();
  if (value === undefined) return undefined;
  if (value === '*') return '*';
  const tags = value.split(',');
  const revisions = tags.map((tag) => {
    // Also accept weak ETags, which compressing proxies produce, and unquoted digits, which users type.
    const digits = /^\s*(?:(?:W\/)?"([0-9]{1,16})"|([0-9]{1,16}))\s*$/.exec(tag);
    return digits === null ? Number.NaN : Number(digits[1] ?? digits[2]);
  });
  if (tags.length > MATCHES_MAX || revisions.some((revision) => !Number.isSafeInteger(revision))) {
    throw badRequest(
      'BadHeader',
      `invalid ETag in the ${name} header`,
      `Send * or the ETag from a previous response, such as ${name}: "7".`,
    );
  }
  return revisions;
}

/** Whether a key at `revision` matches. `revision` is undefined if the key does not exist. */
export function matches(match: Match, revision: number | undefined): boolean {
  return revision !== undefined && (match === '*' || match.includes(revision));
}

/**
 * Converts the conditions on `key` to transaction comparisons. Throws a RosterError if they cannot be expressed that
 * way.
 */
export function buildCompares(key: ByteString, { match, noneMatch }: Conditions): m.Compare[] {
  const compares: m.Compare[] = [];
  const { EQUAL, GREATER, NOT_EQUAL } = m.CompareResult.values;
  const { CREATE, MOD } = m.CompareTarget.values;
  const add = (result: number, target: number, field: Partial<m.Compare>) =>
    compares.push({ ...createDefaultMessage(m.Compare), key, result, target, ...field });
  if (match === '*') add(GREATER, CREATE, { create_revision: 0 });
  else if (match !== undefined) {
    if (match.length > 1)
      throw badRequest(
        'BadHeader',
        'If-Match contains more than one revision',
        'Send only the revision you last read.',
      );
    // Comparisons treat a missing key as mod_revision 0, which must not match `If-Match: "0"`.
    add(GREATER, CREATE, { create_revision: 0 });
    add(EQUAL, MOD, { mod_revision: match[0]! });
  }
  if (noneMatch === '*') add(EQUAL, CREATE, { create_revision: 0 });
  else for (const revision of noneMatch ?? []) add(NOT_EQUAL, MOD, { mod_revision: revision });
  return compares;
}
