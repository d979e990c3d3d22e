/**
 * Auth-related differences between etcd 3.4.23 and 3.7, and intentional differences between etcd and Roster. These
 * entries are part of the table in differences.ts and follow the same rules.
 */
import { isDeepStrictEqual } from 'node:util';
import { authSetup } from './auth-generators.ts';
import type { Difference, ResponseMismatch } from './differences.ts';
import type { Caller, Operation } from './operations.ts';

const DENIED = 'etcdserver: permission denied';
const EMPTY_USER = 'etcdserver: user name is empty';
const INVALID_TOKEN = 'etcdserver: invalid auth token';
const AUTH_FAILED = 'etcdserver: authentication failed, invalid user ID or password';
const AUTH_ERRORS: readonly string[] = [DENIED, EMPTY_USER, INVALID_TOKEN];

const getRosterError = ({ roster }: ResponseMismatch): string | undefined =>
  'refusal' in roster ? roster.refusal.text : undefined;
const isDeniedByRoster = (found: ResponseMismatch): boolean =>
  found.auth && found.by !== undefined && AUTH_ERRORS.includes(getRosterError(found) ?? '');
const isAcceptedByEtcd = ({ etcd }: ResponseMismatch): boolean => 'message' in etcd;

const u1: Caller = { user: 'u1', token: 'last' };
const leaseSetup: Operation[] = [
  ...authSetup,
  { op: 'leaseGrant', slot: 0, ttlSeconds: 600n },
  { op: 'put', request: { key: 'd', lease: { leaseIn: 0 } } },
];

export const authDifferences: readonly Difference[] = [
  {
    name: 'token while auth is disabled',
    reason: '3.4 refuses an unknown token; later releases ignore it',
    reproSteps: [{ op: 'put', request: { key: 'a' }, by: { raw: 'x' } }],
    retryOn: 'etcd',
    explainsResponse: ({ op, auth, by, etcd, roster }) =>
      !auth &&
      by !== undefined &&
      (op === 'watch'
        ? 'message' in etcd && (etcd.message.cancel_reason as string).endsWith(INVALID_TOKEN)
        : 'refusal' in etcd &&
          etcd.refusal.text === INVALID_TOKEN &&
          !('refusal' in roster && roster.refusal.text === INVALID_TOKEN)),
  },
  {
    name: 'lease grant without a user',
    reason: '3.4 requires no authentication (CVE-2026-33413)',
    reproSteps: [...authSetup, { op: 'leaseGrant', slot: 0, ttlSeconds: 600n, by: 'nobody' }],
    retryOn: 'roster',
    explainsResponse: (found) => found.op === 'leaseGrant' && found.auth && getRosterError(found) === EMPTY_USER,
  },
  {
    name: 'compaction without permission',
    reason: '3.4 requires no permission (CVE-2026-33413)',
    reproSteps: [
      ...authSetup,
      { op: 'put', request: { key: 'a' } },
      { op: 'compact', request: { revision: { revisionOf: 'current', plus: 0 } }, by: u1 },
    ],
    retryOn: 'roster',
    explainsResponse: (found) => found.op === 'compact' && isDeniedByRoster(found),
  },
  {
    name: 'login with a token',
    reason: '3.4 refuses a login with an unknown token; later releases ignore the token',
    reproSteps: [...authSetup, { op: 'authenticate', request: { name: 'u1', password: 'u1' }, by: { raw: 'x' } }],
    retryOn: 'etcd',
    explainsResponse: ({ op, auth, etcd }) =>
      op === 'authenticate' && auth && 'refusal' in etcd && etcd.refusal.text === INVALID_TOKEN,
  },
  {
    name: 'login of a user without a password',
    reason: 'etcd reports that the user has no password; Roster returns the same error as for any failed login',
    reproSteps: [
      ...authSetup,
      { op: 'userAdd', request: { name: 'u4', options: { no_password: true } } },
      { op: 'authenticate', request: { name: 'u4', password: 'u4' } },
    ],
    explainsResponse: (found) =>
      found.op === 'authenticate' &&
      'refusal' in found.etcd &&
      found.etcd.refusal.text.endsWith('authentication failed, password was given for no password user') &&
      getRosterError(found) === AUTH_FAILED,
  },
  {
    name: 'too many failed logins',
    reason: 'Roster allows ten failed logins in a row, and then one a second',
    reproSteps: [
      ...authSetup,
      ...Array.from(
        { length: 12 },
        (): Operation => ({
          op: 'authenticate',
          request: { name: 'u9', password: 'wrong' },
        }),
      ),
    ],
    explainsResponse: (found) =>
      found.op === 'authenticate' && getRosterError(found) === 'etcdserver: too many requests',
  },
  {
    name: 'watch of an open-ended range',
    reason: '3.4 requires read permission only for the first key (GHSA-xg4h-6gfc-h4m8)',
    reproSteps: [...authSetup, { op: 'watch', stream: 0, request: { key: 'a', range_end: '\0' }, by: u1 }],
    explainsResponse: ({ op, auth, request, etcd, roster }) =>
      op === 'watch' &&
      auth &&
      request.range_end === '\0' &&
      'message' in etcd &&
      'message' in roster &&
      !etcd.message.canceled &&
      isDeniedWatch(roster.message),
  },
  {
    name: 'lease revocation without a user',
    reason: '3.4 checks only permissions for the keys of the lease; later releases require a user first',
    reproSteps: [...authSetup, { op: 'leaseRevoke', request: { ID: 99n }, by: 'nobody' }],
    retryOn: 'roster',
    explainsResponse: (found) => found.op === 'leaseRevoke' && found.auth && getRosterError(found) === EMPTY_USER,
  },
  {
    name: 'lease renewal',
    reason: '3.4 requires no permission; later releases require write permission for all keys of the lease',
    reproSteps: [...leaseSetup, { op: 'leaseKeepAlive', request: { ID: { leaseIn: 0 } }, by: u1 }],
    explainsResponse: (found) => found.op === 'leaseKeepAlive' && isAcceptedByEtcd(found) && isDeniedByRoster(found),
  },
  {
    name: 'keys of a lease',
    reason: '3.4 requires no permission; later releases require read permission for all of them',
    reproSteps: [...leaseSetup, { op: 'leaseTimeToLive', request: { ID: { leaseIn: 0 }, keys: true }, by: u1 }],
    explainsResponse: (found) => found.op === 'leaseTimeToLive' && isAcceptedByEtcd(found) && isDeniedByRoster(found),
  },
  {
    name: 'list of leases',
    reason: '3.4 requires no permission; later releases require read permission for all their keys',
    reproSteps: [...leaseSetup, { op: 'leaseLeases', by: u1 }],
    explainsResponse: (found) => found.op === 'leaseLeases' && isAcceptedByEtcd(found) && isDeniedByRoster(found),
  },
  {
    name: 'empty transaction',
    reason: 'etcd checks permissions for each operation, so anybody may run it; Roster requires a user',
    reproSteps: [...authSetup, { op: 'txn', request: { compare: [], success: [], failure: [] }, by: 'nobody' }],
    explainsResponse: (found) =>
      found.op === 'txn' &&
      isAcceptedByEtcd(found) &&
      isDeniedByRoster(found) &&
      ['compare', 'success', 'failure'].every((list) => ((found.request[list] ?? []) as object[]).length === 0),
  },
  {
    name: 'nested transaction',
    reason: '3.4 checks no permissions for its operations (CVE-2026-33343)',
    reproSteps: [
      ...authSetup,
      { op: 'txn', request: { success: [{ request_txn: { success: [{ request_put: { key: 'd' } }] } }] }, by: u1 },
    ],
    retryOn: 'roster',
    explainsResponse: (found) =>
      found.op === 'txn' && isDeniedByRoster(found) && JSON.stringify(found.request).includes('"request_txn"'),
  },
  {
    name: 'put in a transaction',
    reason:
      '3.4 requires only write permission for the key, not read permission for prev_kv, nor permission for the other keys of its lease (CVE-2026-44283)',
    reproSteps: [
      ...authSetup,
      {
        op: 'txn',
        request: { compare: [], success: [{ request_put: { key: 'a', prev_kv: true } }], failure: [] },
        by: { user: 'u3', token: 'last' },
      },
    ],
    retryOn: 'roster',
    explainsResponse: (found) =>
      found.op === 'txn' &&
      found.auth &&
      getRosterError(found) === DENIED &&
      /"request_put":\{[^}]*("prev_kv":true|"lease":"[^"0])/.test(JSON.stringify(found.request)),
  },
  {
    name: 'order of size and permission checks',
    reason:
      'etcd checks the size first, and permissions when it applies the entry; Roster writes no refused request to its log',
    reproSteps: [...authSetup, { op: 'put', request: { key: 'a', value: { fill: 1_572_864 } }, by: 'nobody' }],
    explainsResponse: (found) =>
      isDeniedByRoster(found) &&
      'refusal' in found.etcd &&
      found.etcd.refusal.text === 'etcdserver: request is too large',
  },
  {
    name: 'UserGet without a name',
    reason: '3.4 treats a caller without a user as the user without a name, and reports that it does not exist',
    reproSteps: [...authSetup, { op: 'userGet', request: { name: '' }, by: 'nobody' }],
    explainsResponse: (found) => found.op === 'userGet' && isDeniedByRoster(found) && found.request.name === '',
  },
  {
    name: 'role root',
    reason: '3.4 returns the permissions granted to it; later releases return its actual permission, for all keys',
    reproSteps: [
      ...authSetup,
      { op: 'roleAdd', request: { name: 'root' } },
      { op: 'roleGet', request: { role: 'root' } },
    ],
    explainsResponse: ({ op, request, etcd, roster }) =>
      op === 'roleGet' &&
      request.role === 'root' &&
      'message' in etcd &&
      'message' in roster &&
      isDeepStrictEqual({ ...etcd.message, perm: [] }, { ...roster.message, perm: [] }) &&
      isDeepStrictEqual(roster.message.perm, [{ permType: 2, key: '', range_end: '\0' }]),
  },
  {
    name: 'empty range',
    reason:
      'the range ends before it begins: which grants etcd finds for it depends on the shape of its tree; Roster requires one for its first key',
    reproSteps: [
      ...authSetup,
      ...(['r2', 'r3'] as const).map((role): Operation => ({ op: 'userGrantRole', request: { user: 'u1', role } })),
      { op: 'roleGrantPermission', request: { name: 'r3', perm: { permType: 0, key: 'c', range_end: '\0' } } },
      { op: 'range', request: { key: '\xff', range_end: 'a' }, by: u1 },
    ],
    retryOn: 'denied',
    explainsResponse({ request, auth, etcd, roster }) {
      if (!auth || !hasEmptyRange(request)) return false;
      const denials = [etcd, roster].map((response) =>
        'refusal' in response ? response.refusal.text === DENIED : isDeniedWatch(response.message),
      );
      return denials.includes(true);
    },
  },
];

/** Whether any part of the request has a range whose end is not after its start. */
function hasEmptyRange(request: unknown): boolean {
  if (typeof request !== 'object' || request === null) return false;
  const { key, range_end: end } = request as { key?: unknown; range_end?: unknown };
  if (typeof key === 'string' && typeof end === 'string' && end !== '' && end !== '\0' && end <= key) return true;
  return Object.values(request).some(hasEmptyRange);
}

function isDeniedWatch({ canceled, cancel_reason: reason }: Record<string, unknown>): boolean {
  return canceled === true && AUTH_ERRORS.some((text) => (reason as string).endsWith(text));
}
