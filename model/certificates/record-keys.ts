/** The keys under which a group of load balancers shares its certificates. */
import { isOneOf } from '../json.ts';
import { SYSTEM_PREFIX } from '../prefixes.ts';

export const CERTIFICATES_PREFIX = `${SYSTEM_PREFIX}certificates/`;

export const DEFAULT_GROUP = 'default';
export const GROUP_NAME = /^[a-z\d][a-z\d-]{0,62}$/;
export const GROUP_NAME_SYNTAX = 'must have 1 to 63 lowercase letters, digits or hyphens';

export const RECORD_KINDS = ['imported', 'acme', 'account', 'limits', 'orders', 'challenges', 'members'] as const;
export type RecordKind = (typeof RECORD_KINDS)[number];

/** Relative to the group's prefix. The account and the limits have an empty name. */
export type RecordPath<Kind extends RecordKind = RecordKind> = `${Kind}/${string}`;

export const ACCOUNT_PATH: RecordPath<'account'> = 'account/';
export const LIMITS_PATH: RecordPath<'limits'> = 'limits/';

export const formatGroupPrefix = (group: string): string => `${CERTIFICATES_PREFIX}${group}/`;

export const isPathOf = <Kind extends RecordKind>(path: string, ...kinds: Kind[]): path is RecordPath<Kind> =>
  kinds.some((kind) => path.startsWith(`${kind}/`));

export const getRecordName = (path: RecordPath): string => path.slice(path.indexOf('/') + 1);

/** Returns undefined for other keys, including the kinds of a later version. */
export function parseRecordKey(key: string): { group: string; path: RecordPath } | undefined {
  const [group = '', kind, ...name] = key.slice(CERTIFICATES_PREFIX.length).split('/');
  if (!key.startsWith(CERTIFICATES_PREFIX) || !isOneOf(kind, RECORD_KINDS) || name.length === 0) return undefined;
  return { group, path: `${kind}/${name.join('/')}` };
}
