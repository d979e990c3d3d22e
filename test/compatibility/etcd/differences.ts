/**
 * Every difference between etcd 3.4.23 (Debian's version) and 3.7, whose behavior Roster implements. Each entry gives a
 * reason and suppresses only that difference; everything else must be equal. `reproSteps` is a sequence that reproduces the
 * difference, so an obsolete entry fails its test.
 */
import { isDeepStrictEqual } from 'node:util';
import { authDifferences } from './auth-differences.ts';
import type { Caller, Operation } from './operations.ts';

/** A response in canonical form. */
export type PlainResponse = { message: Record<string, unknown> } | { refusal: { code: number; text: string } & object };

/** Two differing responses to one operation. `request` is the request sent to Roster. */
export interface ResponseMismatch {
  op: Operation['op'];
  request: Record<string, unknown>;
  /** The caller; `undefined` for the administrator. */
  by: Caller | undefined;
  /** Whether auth is enabled. */
  auth: boolean;
  etcd: PlainResponse;
  roster: PlainResponse;
}

export interface PlainEvent {
  type: number;
  kv: { key: string; mod_revision: number };
}

/** Differing event sequences from the two servers for one watch. */
export interface WatchMismatch {
  /** The compact revision when the watch was created. */
  compacted: number;
  /** The first revision that the watch covers. */
  start: number;
  etcd: PlainEvent[];
  roster: PlainEvent[];
}

export interface ProgressCase {
  /** The number of active watches on the stream, and how many of them start at a future revision. */
  watches: number;
  future: number;
}

export interface Difference {
  name: string;
  reason: string;
  /** Operations that reproduce the difference and leave no state behind. */
  reproSteps: readonly Operation[];
  /** The transport that reproduces the difference. Defaults to gRPC. */
  transport?: 'json';
  /**
   * The server that rejected an operation that the other accepted. The operation is retried there as the administrator,
   * and that response is compared instead.
   */
  retryOn?: 'etcd' | 'roster' | 'denied';
  /** Whether this entry fully explains the difference between two responses. */
  explainsResponse?(found: ResponseMismatch): boolean;
  /** Whether this entry fully explains the difference between two event sequences. */
  watch?(found: WatchMismatch): boolean;
  /** Whether etcd 3.4 responds to a progress request that 3.7 ignores. */
  progress?(found: ProgressCase): boolean;
}

const INVALID_SORT = 'etcdserver: invalid sort option';
const FAILED_PRECONDITION = 9;

/** Put and range errors that are only detected when the transaction is applied. */
const PUT_ERRORS = ['etcdserver: key not found', 'etcdserver: requested lease not found'];
const RANGE_ERRORS = [
  'etcdserver: mvcc: required revision is a future revision',
  'etcdserver: mvcc: required revision has been compacted',
];

/** Errors that 3.7 returns only for requests that are otherwise valid. */
const AUTH_ERRORS = [
  'etcdserver: permission denied',
  'etcdserver: user name is empty',
  'etcdserver: invalid auth token',
];

const put = (key: string): Operation => ({ op: 'put', request: { key } });

export const differences: readonly Difference[] = [
  {
    name: 'unknown sort order',
    reason: '3.4 ignores an unknown order (and panics on an unknown target)',
    reproSteps: [{ op: 'range', request: { key: 'a', sort_order: 3 } }],
    explainsResponse: ({ op, request, etcd, roster }) =>
      op === 'range' &&
      ![0, 1, 2].includes(request.sort_order as number) &&
      ('message' in etcd || [...RANGE_ERRORS, ...AUTH_ERRORS].includes(etcd.refusal.text)) &&
      'refusal' in roster &&
      roster.refusal.text === INVALID_SORT,
  },
  {
    name: 'order of checks in a transaction',
    reason: '3.4 checks all puts of a transaction before its ranges; 3.7 checks the operations in their order',
    reproSteps: [
      {
        op: 'txn',
        request: {
          success: [
            { request_range: { key: 'a', revision: { revisionOf: 'current', plus: 1 } } },
            { request_put: { key: 'a', lease: 99n } },
          ],
        },
      },
    ],
    explainsResponse: ({ op, etcd, roster }) =>
      op === 'txn' &&
      'refusal' in etcd &&
      'refusal' in roster &&
      PUT_ERRORS.includes(etcd.refusal.text) &&
      RANGE_ERRORS.includes(roster.refusal.text),
  },
  {
    name: 'watch from a negative revision',
    reason: '3.4 starts it (and ends it as compacted after a compaction); later releases refuse it',
    reproSteps: [{ op: 'watch', stream: 0, request: { key: 'a', start_revision: -1 } }],
    explainsResponse: ({ op, request, etcd, roster }) =>
      op === 'watch' &&
      (request.start_revision as number) < 0 &&
      'message' in etcd &&
      'message' in roster &&
      isDeepStrictEqual(roster.message, {
        ...etcd.message,
        watch_id: '-1',
        canceled: true,
        cancel_reason: 'etcdserver: mvcc: required revision has been compacted',
      }),
  },
  {
    name: 'HTTP status of FAILED_PRECONDITION',
    reason: 'grpc-gateway v1 (etcd up to 3.5) maps it to 412, v2 to 400',
    reproSteps: [
      { op: 'leaseGrant', slot: 0, ttlSeconds: 600n },
      { op: 'leaseGrant', slot: 0, ttlSeconds: 600n },
    ],
    transport: 'json',
    explainsResponse: ({ etcd, roster }) =>
      'refusal' in etcd &&
      'refusal' in roster &&
      etcd.refusal.code === FAILED_PRECONDITION &&
      isDeepStrictEqual(etcd.refusal, { ...roster.refusal, httpStatus: 412 }) &&
      isDeepStrictEqual(roster.refusal, { ...roster.refusal, httpStatus: 400 }),
  },
  {
    name: 'tombstone at the compact revision',
    reason:
      'since 3.4.34 and 3.5.16 a compaction keeps tombstones of exactly its revision, so a watch from there receives them',
    reproSteps: [
      put('a'),
      { op: 'deleteRange', request: { key: 'a' } },
      { op: 'compact', request: { revision: { revisionOf: 'current', plus: 0 }, physical: true } },
      { op: 'watch', stream: 0, request: { key: 'a', start_revision: { revisionOf: 'current', plus: 0 } } },
    ],
    watch({ compacted, start, etcd, roster }) {
      if (start > compacted) return false;
      // Later events in the same revision survive, because a transaction may delete everything and then put a key.
      const isDropped = ({ kv }: PlainEvent, at: number) =>
        kv.mod_revision === compacted &&
        roster.some(
          (other, index) =>
            index >= at && other.type === 1 && other.kv.key === kv.key && other.kv.mod_revision === compacted,
        );
      const expected = roster.filter((event, at) => !isDropped(event, at));
      return isDeepStrictEqual(etcd, expected);
    },
  },
  {
    name: 'progress of a stream with unsynced watches',
    reason: '3.4 before 3.4.25 answers every progress request at once; later releases only when all watches are synced',
    reproSteps: [{ op: 'progress', stream: 0 }],
    progress: ({ watches, future }) => watches === 0 || future > 0,
  },
  ...authDifferences,
];
