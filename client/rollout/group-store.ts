/** Transactions on one group's queue, turns, halts and baselines; see model/rollouts/records.ts. Each write is atomic. */
import { type Compare, type KeyValue, type RequestOp, SortOrder, SortTarget } from '../../core/wire/messages.ts';
import { isSameChange, type RolloutChange } from '../../model/rollouts/change.ts';
import type { StoredHalt } from '../../model/rollouts/decisions.ts';
import { type Baseline, type Halt, parseTurn, type Section, type Turn } from '../../model/rollouts/records.ts';
import type { CallOptions, EtcdClient } from '../kv/api.ts';
import { decodeText, keyBytes } from '../kv/key.ts';
import { del, get, present, put, unchanged, unchangedSince } from '../kv/txn.ts';
import { encodeRecord, type GroupKeys, parseRecordName } from './group-keys.ts';
import type { GroupSnapshot } from './group-reader.ts';
import { isSuperseded } from './stamps.ts';

const QUEUES = ['queue', 'priorityQueue'] as const;
type Queue = (typeof QUEUES)[number];

export interface AbandonedTurn {
  readonly stored: KeyValue;
  /** Undefined if the record is invalid. */
  readonly turn: Turn | undefined;
}

/** A small sample of records is enough to identify the change that is rolling out. */
const SAMPLE_SIZE = 8;

export class GroupStore {
  readonly keys: GroupKeys;
  readonly #client: EtcdClient;
  /** Identifies this process's ticket and turn. */
  readonly #id: string;

  constructor(client: EtcdClient, keys: GroupKeys, id: string) {
    this.#client = client;
    this.keys = keys;
    this.#id = id;
  }

  /** Whether another instance is waiting for `change`, restarting with it, or has failed with it. */
  async isRollingOut(change: RolloutChange, options: CallOptions): Promise<boolean> {
    const success = ([...QUEUES, 'turns', 'halts'] as const).map((section) =>
      get(this.keys.section(section), { limit: SAMPLE_SIZE }),
    );
    const { responses } = await this.#client.txn({ success }, options);
    return responses
      .flatMap(({ response_range }) => response_range!.kvs)
      .some(
        (stored) =>
          parseRecordName(stored) !== this.#id && isSameChange(parseTurn(decodeText(stored.value))?.change, change),
      );
  }

  isInQueue(ticket: KeyValue, queue: Queue): boolean {
    return ticket.key === keyBytes(this.#key(queue));
  }

  /** Leaves the other queue. */
  async enqueue(turn: Turn, queue: Queue, lease: bigint, options: CallOptions): Promise<void> {
    const writes = QUEUES.map((each) =>
      each === queue ? put(this.#key(each), encodeRecord(turn), lease) : del(this.#key(each)),
    );
    await this.#commit([], writes, options);
  }

  /** Finds the ticket immediately ahead of this instance's ticket, at the snapshot's revision or later. */
  async findPredecessor(ticket: KeyValue, queue: Queue, options: CallOptions): Promise<KeyValue | undefined> {
    const order = { sort_target: SortTarget.values.CREATE, sort_order: SortOrder.values.DESCEND };
    const request = { ...this.keys.section(queue), ...order, max_create_revision: ticket.create_revision - 1 };
    const [found] = (await this.#client.range({ ...request, limit: 1 }, options)).kvs;
    if (found === undefined || found.lease !== 0n) return found;
    // A ticket without a lease, as found in a copied store, would block the queue forever.
    await this.#client.txn({ success: [del(found)] }, options);
    return this.findPredecessor(ticket, queue, options);
  }

  /** Fails if a turn has started or a halt, baseline or control was written since `snapshot`, or if the ticket is gone. */
  takeTurn(turn: Turn, lease: bigint, snapshot: GroupSnapshot, options: CallOptions): Promise<boolean> {
    const { revision, controls, isTurnStored, ticket } = snapshot;
    const compare = [this.keys.turns, this.keys.state, ...controls].map((range) => unchangedSince(range, revision));
    compare.push(present(isTurnStored || ticket === undefined ? this.#key('turns') : { key: ticket.key }));
    return this.#commit(compare, this.#buildTurnWrites(turn, lease), options);
  }

  /** Records a restart that is already in progress. */
  async recordActiveTurn(turn: Turn, lease: bigint, options: CallOptions): Promise<void> {
    await this.#commit([], this.#buildTurnWrites(turn, lease), options);
  }

  /** Gives up the ticket and the turn. This works even when the store is full. */
  async leave(options: CallOptions): Promise<void> {
    const writes = ([...QUEUES, 'turns', 'alive'] as const).map((section) => del(this.#key(section)));
    await this.#commit([], writes, options);
  }

  async listAbandonedTurns(options: CallOptions): Promise<AbandonedTurn[]> {
    const success = [get(this.keys.section('turns')), get(this.keys.section('alive'), { keys_only: true })];
    const [turns = [], alive = []] = (await this.#client.txn({ success }, options)).responses.map(
      ({ response_range }) => response_range!.kvs,
    );
    const names = new Set([this.#id, ...alive.map(parseRecordName)]);
    return turns
      .filter((stored) => !names.has(parseRecordName(stored)))
      .map((stored) => ({ stored, turn: parseTurn(decodeText(stored.value)) }));
  }

  /** Deletes an abandoned turn, unless its holder has come back. */
  async dropTurn({ stored }: AbandonedTurn, options: CallOptions): Promise<void> {
    await this.#commit([unchanged(stored, stored.mod_revision)], [del(stored)], options);
  }

  /**
   * Records a halt and resets the baseline to the values before the failed change. Fails if the state has changed since
   * `snapshot`.
   */
  async putHalt(
    { id, instance, change, previous, reason, log, pause, isFinding }: Halt,
    snapshot: GroupSnapshot,
    options: CallOptions,
  ): Promise<boolean> {
    const halt = { id, instance, change, previous, reason, log, pause, isFinding };
    const writes = [put(this.#key('halts', change.track), encodeRecord(halt))];
    const stored = snapshot.baselines.get(change.track);
    // The halted values are the current ones. Compare by value, because a rewrite changes the stamps.
    if (
      stored === undefined ||
      (stored.change.local === change.local && !(await isSuperseded(this.#client, stored.change, options)))
    ) {
      const key = this.#key('baselines', change.track);
      const isUsable = previous?.track === change.track && !isSameChange(previous, change);
      writes.push(isUsable ? put(key, encodeRecord({ change: previous, isTested: false })) : del(key));
    }
    return this.#commit([unchangedSince(this.keys.state, snapshot.revision)], writes, options);
  }

  async deleteHalt({ change, revision }: StoredHalt, options: CallOptions): Promise<void> {
    const key = this.#key('halts', change.track);
    await this.#commit([unchanged(key, revision)], [del(key)], options);
  }

  /** Pass undefined to delete the baseline. Fails if the state has changed since `snapshot`. */
  putBaseline(
    track: string,
    baseline: Baseline | undefined,
    snapshot: GroupSnapshot,
    options: CallOptions,
  ): Promise<boolean> {
    const key = this.#key('baselines', track);
    const write = baseline === undefined ? del(key) : put(key, encodeRecord(baseline));
    return this.#commit([unchangedSince(this.keys.state, snapshot.revision)], [write], options);
  }

  #key(section: Section, name = this.#id): string {
    return this.keys.record(section, name);
  }

  /** The turn invalidates all answers to calls, because this instance may have given one. */
  #buildTurnWrites(turn: Turn, lease: bigint): RequestOp[] {
    return [
      ...QUEUES.map((queue) => del(this.#key(queue))),
      del(this.keys.section('calls')),
      put(this.#key('turns'), encodeRecord(turn)),
      put(this.#key('alive'), encodeRecord(undefined), lease),
    ];
  }

  async #commit(compare: Compare[], success: RequestOp[], options: CallOptions): Promise<boolean> {
    return (await this.#client.txn({ compare, success }, options)).succeeded;
  }
}
