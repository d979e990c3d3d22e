/**
 * Compares two responses or two event sequences. They must be equal or differ in a way that the differences table
 * allows. Counts how often each table entry applies.
 */
import { isDeepStrictEqual } from 'node:util';
import type * as m from '../../../core/wire/messages.ts';
import { normalizeLeases, normalizeTies, normalizeTimeToLive, normalizeTxn, toPlainData } from './canonical.ts';
import { type Difference, differences, type PlainEvent, type PlainResponse } from './differences.ts';
import type { Caller, Operation } from './operations.ts';
import type { RpcResult, ServerClient } from './server-client.ts';
import type { Watch } from './watch-log.ts';

export interface CallContext {
  by?: Caller | undefined;
  /** Whether auth is enabled. */
  auth: boolean;
  /** The request sent to etcd, if it differs from the one sent to Roster. */
  etcdRequest?: object;
}

export class Comparison {
  /** How often each table entry explained a difference. */
  readonly explained = new Map<string, number>();
  readonly #etcd: ServerClient;
  readonly #roster: ServerClient;

  constructor(etcd: ServerClient, roster: ServerClient) {
    this.#etcd = etcd;
    this.#roster = roster;
  }

  /**
   * Returns the table entry that explains why the responses differ, or `undefined` if they are equal. Throws if no
   * entry applies.
   */
  compareResponses(
    op: Operation['op'],
    request: object,
    etcd: RpcResult,
    roster: RpcResult,
    { by, auth, etcdRequest = request }: CallContext,
  ): Difference | undefined {
    const found = {
      op,
      request: toPlainData(this.#roster, request) as Record<string, unknown>,
      by,
      auth,
      etcd: canonicalize(this.#etcd, op, etcdRequest, etcd),
      roster: canonicalize(this.#roster, op, request, roster),
    };
    if (isDeepStrictEqual(found.etcd, found.roster)) return undefined;
    const difference = differences.find((entry) => entry.explainsResponse?.(found));
    if (difference === undefined) {
      const callerPrefix = by === undefined ? '' : `${JSON.stringify(by)}: `;
      throw new Error(
        `${callerPrefix}${JSON.stringify(found.request)}\n  etcd:   ${JSON.stringify(found.etcd)}\n  roster: ${JSON.stringify(found.roster)}`,
      );
    }
    this.recordExplainedDifference(difference.name);
    return difference;
  }

  compareEvents(watch: Watch, fromEtcd: m.Event[], fromRoster: m.Event[]): void {
    const etcd = toPlainData(this.#etcd, fromEtcd) as PlainEvent[];
    const roster = toPlainData(this.#roster, fromRoster) as PlainEvent[];
    if (isDeepStrictEqual(etcd, roster)) return;
    const found = { compacted: watch.compacted, start: watch.start, etcd, roster };
    const difference = differences.find((entry) => entry.watch?.(found));
    if (difference === undefined) {
      throw new Error(
        `events of ${JSON.stringify(watch, (_, value) => (typeof value === 'bigint' ? String(value) : value))}\n  etcd:   ${JSON.stringify(etcd)}\n  roster: ${JSON.stringify(roster)}`,
      );
    }
    this.recordExplainedDifference(difference.name);
  }

  recordExplainedDifference(name: string): void {
    this.explained.set(name, (this.explained.get(name) ?? 0) + 1);
  }
}

function canonicalize(side: ServerClient, op: Operation['op'], request: object, response: RpcResult): PlainResponse {
  if ('refusal' in response) return response;
  let message = response.message;
  if (op === 'range') message = normalizeTies(request, message as m.RangeResponse);
  if (op === 'txn') message = normalizeTxn(request, message as m.TxnResponse);
  if (op === 'leaseTimeToLive') message = normalizeTimeToLive(message as m.LeaseTimeToLiveResponse);
  const result = toPlainData(side, message) as Record<string, unknown>;
  if (op === 'leaseLeases') result.leases = normalizeLeases(result.leases as unknown[]);
  return { message: result };
}
