/**
 * Replays the entire log against a model that shares no code with the store. Verifies each entry's result, and that
 * every client response is consistent with the model and with real-time order.
 */
import type { KeyValue } from '../../../core/wire/messages.ts';
import { errorResult, Model } from '../../core/apply/model.ts';
import { formatResult } from './digest.ts';
import type { Operation } from './history.ts';
import { isIndeterminate } from './history.ts';
import { type AppliedEntry, formatKeyValue, type InstalledState } from './state-check.ts';
import { check } from './violation.ts';

const CHECKER_NAME = 'replay';
const TTL_SECONDS_MIN = 1;

export class Replay {
  readonly model = new Model();
  /** The revision after each entry, by index. */
  readonly revisions: number[] = [1];
  readonly #entriesByRequestId: ReadonlyMap<bigint, AppliedEntry>;

  /** Checks the result of each entry against the model. `entries` starts at index 1. */
  constructor(
    entries: readonly AppliedEntry[],
    byRequest: ReadonlyMap<bigint, AppliedEntry>,
    installs: readonly InstalledState[] = [],
  ) {
    this.#entriesByRequestId = byRequest;
    const installed = installs.toSorted((a, b) => a.index - b.index);
    let next = 0;
    for (const entry of entries.slice(1)) {
      const modelResult = this.#applyToModel(entry);
      const expected = modelResult === 'anything' ? entry.result : formatResult(modelResult);
      check(expected === entry.result, CHECKER_NAME, () => {
        return `entry ${entry.index} was answered with ${entry.result}, the model says ${expected}`;
      });
      this.revisions[entry.index] = this.model.revision;
      while (installed[next]?.index === entry.index) this.#checkInstalledState(installed[next++]!);
    }
  }

  /** A snapshot's content must match the state produced by replaying the log. */
  #checkInstalledState({ id, index, revision, keyValues, leases }: InstalledState): void {
    const expected = [...this.model.now.values()].sort((a, b) => (a.key < b.key ? -1 : 1)).map(formatKeyValue);
    const where = `the snapshot at ${index} that ${id} installed`;
    check(
      revision === this.model.revision,
      CHECKER_NAME,
      () => `${where} has revision ${revision}, not ${this.model.revision}`,
    );
    check(
      keyValues.join() === expected.join(),
      CHECKER_NAME,
      () => `${where} has ${keyValues.join()}, not ${expected.join()}`,
    );
    const known = [...this.model.leases].sort((a, b) => (a < b ? -1 : 1));
    check(
      leases.join() === known.join(),
      CHECKER_NAME,
      () => `${where} has leases ${leases.join()}, not ${known.join()}`,
    );
  }

  /** Returns 'anything' for entries outside the keyspace, whose results are compared only across members. */
  #applyToModel({ request, change }: AppliedEntry): object | undefined | 'anything' {
    if (change !== undefined) return 'anything';
    if (request === undefined) return undefined;
    if (request.put !== undefined) return this.model.put(request.put);
    if (request.delete_range !== undefined) return this.model.deleteRange(request.delete_range);
    if (request.txn !== undefined) return normalizeFieldOrder(this.model.txn(request.txn));
    if (request.compaction !== undefined) return this.model.compact(request.compaction.revision);
    if (request.lease_revoke !== undefined) return this.model.revoke(request.lease_revoke.ID);
    if (request.lease_grant === undefined) return 'anything';
    const { ID, TTL } = request.lease_grant;
    if (this.model.leases.has(ID)) return errorResult('LeaseExist');
    this.model.leases.add(ID);
    const header = { cluster_id: 0n, member_id: 0n, revision: this.model.revision, raft_term: 0 };
    return { header, ID, TTL: Math.max(Number(TTL), TTL_SECONDS_MIN), error: '' };
  }

  /** Returns the operation's log entry, if any. More than one entry is a violation. */
  findEntry(operation: Operation): AppliedEntry | undefined {
    const found = operation.requestIds.flatMap((id) => this.#entriesByRequestId.get(id) ?? []);
    check(found.length <= 1, CHECKER_NAME, () => `operation ${operation.id} (${operation.what}) took effect twice`);
    return found[0];
  }

  /**
   * Checks that every acknowledged write is in the log with the result the client received, and that no operation is
   * ordered before one that was acknowledged before it began (strict serializability).
   */
  check(operations: readonly Operation[]): void {
    for (const operation of operations) {
      if (operation.request !== undefined) this.#checkWrite(operation);
      else if (!isIndeterminate(operation)) this.#checkRead(operation);
    }
    this.#checkOrder(operations);
  }

  #checkWrite(operation: Operation): void {
    const entry = this.findEntry(operation);
    if (isIndeterminate(operation)) return;
    const { id, what, result } = operation;
    check(entry !== undefined, CHECKER_NAME, () => `operation ${id} (${what}) was acknowledged and is lost`);
    check(
      entry.result === result,
      CHECKER_NAME,
      () => `operation ${id} (${what}) was told ${result}, not ${entry.result}`,
    );
  }

  #checkRead({ id, what, revision, seen }: Operation): void {
    const state = this.model.states.get(revision);
    check(state !== undefined, CHECKER_NAME, () => `read ${id} saw revision ${revision}, which never was`);
    for (const [key, value] of seen ?? []) {
      const expected = formatValue(state.get(key));
      check(
        value === expected,
        CHECKER_NAME,
        () => `read ${id} (${what}) saw ${key}=${value} at ${revision}, not ${expected}`,
      );
    }
  }

  /**
   * Returns the operation's position in the log: 2 * index for a write, or just after the observed entry for a read.
   */
  findPosition(operation: Operation): number {
    if (operation.request !== undefined) return 2 * this.findEntry(operation)!.index;
    return 2 * this.#findFirstIndexAt(operation.revision) + 1;
  }

  #findRevision(operation: Operation): number {
    return operation.request === undefined ? operation.revision : this.revisions[this.findEntry(operation)!.index]!;
  }

  #findFirstIndexAt(revision: number): number {
    let low = 0;
    let high = this.revisions.length - 1;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.revisions[middle]! < revision) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #checkOrder(operations: readonly Operation[]): void {
    const completed = operations.filter((operation) => !isIndeterminate(operation));
    const returned = completed.toSorted((a, b) => a.returnedAt - b.returnedAt);
    let next = 0;
    // The highest position and revision returned to any client so far.
    let furthest: { place: number; revision: number; operation: Operation | undefined } | undefined;
    let newest = 0;
    for (const operation of completed.toSorted((a, b) => a.calledAt - b.calledAt)) {
      while (returned[next] !== undefined && returned[next]!.returnedAt < operation.calledAt) {
        const earlier = returned[next++]!;
        const place = this.findPosition(earlier);
        newest = Math.max(newest, this.#findRevision(earlier));
        if (furthest === undefined || place > furthest.place)
          furthest = { place, revision: newest, operation: earlier };
      }
      if (operation.local || furthest === undefined) continue;
      const { id, what, revision } = operation;
      const { id: otherId, what: other } = furthest.operation!;
      if (operation.request === undefined) {
        const stale = revision < newest;
        check(
          !stale,
          CHECKER_NAME,
          () => `read ${id} (${what}) saw ${revision}, ${newest} was known (${otherId} ${other})`,
        );
      } else {
        const inOrder = this.findPosition(operation) > furthest.place;
        check(inOrder, CHECKER_NAME, () => `${id} (${what}) came before ${otherId} (${other}), which was done already`);
      }
    }
  }
}

/** Orders the fields as the store does, so that serialized results can be compared. */
function normalizeFieldOrder(response: { header?: object; succeeded?: boolean; responses?: object[] }): object {
  const { header, succeeded, responses, ...rest } = response;
  return header === undefined ? rest : { header, succeeded, responses };
}

export function formatValue(kv: KeyValue | undefined): string {
  return kv === undefined ? MISSING_VALUE : Buffer.from(kv.value).toString('latin1');
}

/** The value that a read records for a missing key. */
export const MISSING_VALUE = '(none)';
