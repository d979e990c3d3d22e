/**
 * Every difference from etcd 3.4.23 that coverage.test.ts finds, with its reason. Each entry suppresses only the
 * difference it describes, and an entry that matches nothing fails the test.
 */

import { isDeepStrictEqual } from 'node:util';
import { rpcs } from '../../../core/rpc/table.ts';
import type { CallResult, Json, Protocol } from './rpc-client.ts';

export interface CoverageMismatch {
  readonly rpc: string;
  readonly protocol: Protocol;
  readonly request: readonly object[];
  readonly etcd: CallResult;
  readonly roster: CallResult;
}

export interface CoverageDifference {
  readonly name: string;
  readonly reason: string;
  explains(found: CoverageMismatch): boolean;
}

/** RPCs that etcd 3.4 lacks, with the version that added them. */
export const RPCS_MISSING_IN_3_4: ReadonlyMap<string, string> = new Map([
  ['/etcdserverpb.KV/RangeStream', '3.7'],
  ['/etcdserverpb.Auth/AuthStatus', '3.5'],
  ['/etcdserverpb.Maintenance/Downgrade', '3.5'],
  ['/grpc.health.v1.Health/List', 'with the grpc-go of 3.6'],
  ...Object.values(rpcs)
    .filter(({ path }) => path.startsWith('/roster.'))
    .map(({ path }) => [path, 'only Roster'] as const),
]);

const MAINTENANCE = '/etcdserverpb.Maintenance/';
const FAILED_PRECONDITION = 9;

/** Removes the named fields from each message. */
function omitFields(seen: CallResult, ...names: string[]): object {
  const messages = seen.messages.map((message) =>
    Object.fromEntries(Object.entries(message).filter(([name]) => !names.includes(name))),
  );
  return { ...seen, messages };
}

/** Whether both servers responded with messages that are equal apart from the named fields. */
function isEqualExcept({ etcd, roster }: CoverageMismatch, ...names: string[]): boolean {
  const succeeded = etcd.messages.length > 0 && etcd.refusal === undefined;
  return succeeded && isDeepStrictEqual(omitFields(etcd, ...names), omitFields(roster, ...names));
}

export const COVERAGE_DIFFERENCES: readonly CoverageDifference[] = [
  {
    name: 'HTTP status of FAILED_PRECONDITION',
    reason: 'grpc-gateway v1 (etcd up to 3.5) maps it to 412, v2 to 400',
    explains: ({ etcd, roster }) =>
      etcd.refusal?.code === FAILED_PRECONDITION &&
      isDeepStrictEqual(etcd.refusal, { ...roster.refusal, httpStatus: 412 }) &&
      roster.refusal?.httpStatus === 400,
  },
  {
    name: 'header of Alarm',
    reason: '3.4 omits it',
    explains: (found) =>
      found.rpc === `${MAINTENANCE}Alarm` &&
      found.etcd.messages.every((message) => message.header === undefined) &&
      isEqualExcept(found, 'header'),
  },
  {
    name: 'server details in Status',
    reason:
      'version, size, log position and release belong to the server; storageVersion, dbSizeQuota and downgradeInfo came with 3.6',
    explains: (found) =>
      found.rpc === `${MAINTENANCE}Status` &&
      isEqualExcept(
        found,
        'version',
        'dbSize',
        'dbSizeInUse',
        'raftIndex',
        'raftTerm',
        'raftAppliedIndex',
        'storageVersion',
        'dbSizeQuota',
        'downgradeInfo',
        'roster',
      ),
  },
  {
    name: 'Hash',
    reason: 'it covers the whole database as stored, which differs between implementations',
    explains: (found) => found.rpc === `${MAINTENANCE}Hash` && isEqualExcept(found, 'hash'),
  },
  {
    name: 'hash_revision of HashKV',
    reason: 'it came with 3.6; the hash itself is the same',
    explains: (found) =>
      found.rpc === `${MAINTENANCE}HashKV` &&
      found.roster.messages[0]?.hash === found.etcd.messages[0]?.hash &&
      isEqualExcept(found, 'hash_revision'),
  },
  {
    name: 'path of HashKV',
    reason: '3.4 has no JSON path for it',
    explains: ({ rpc, protocol, etcd }) =>
      rpc === `${MAINTENANCE}HashKV` && protocol === 'JSON' && etcd.refusal?.text === 'Not Found',
  },
  {
    name: 'content of Snapshot',
    reason: 'it is the database file of the server; its version came with 3.6',
    explains: (found) =>
      found.rpc === `${MAINTENANCE}Snapshot` &&
      [found.etcd, found.roster].every(({ messages }) => ((messages[0] as Json).blob as string).length > 100) &&
      isEqualExcept(found, 'blob', 'remaining_bytes', 'version'),
  },
  {
    name: 'invalid peer URLs',
    reason:
      'etcd accepts any text in MemberUpdate, after which the member cannot be reached; Roster refuses it, as in MemberAdd',
    explains: ({ rpc, etcd, roster }) =>
      rpc === '/etcdserverpb.Cluster/MemberUpdate' &&
      etcd.refusal === undefined &&
      roster.refusal?.text === 'etcdserver: given member URLs are invalid',
  },
];
