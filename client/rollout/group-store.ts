/** Transactions on one group's queue, turns and record; see model/rollouts/records.ts. Each write is atomic. */
import { type Compare, type KeyValue, type RequestOp, SortOrder, SortTarget } from '../../core/wire/messages.ts';
import { isCanaryTrack } from '../../model/rollouts/change.ts';
import {
  type RolloutRecord,
  parseTurn,
  type Section,
  type StoredHalt,
  type Turn,
  toStoredVersions,
} from '../../model/rollouts/records.ts';
import type { CallOptions, EtcdClient } from '../kv/api.ts';
import { decodeText, keyBytes } from '../kv/key.ts';
import { del, get, present, put, unchanged, unchangedSince } from '../kv/txn.ts';
import { encodeRecord, type GroupKeys, LAST_TURN_NAME, parseRecordName } from './group-keys.ts';
import type { GroupSnapshot } from './group-reader.ts';

const QUEUES = ['queue', 'priorityQueue'] as const;
type Queue = (typeof QUEUES)[number];

export interface AbandonedTurn {
  readonly stored: KeyValue;
  /** Undefined if the record is invalid. */
  readonly turn: Turn | undefined;
}

export interface TurnLeases {
  readonly marker: bigint;
  /** 0 for a turn that must outlive its holder. */
  readonly turn: bigint;
}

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

  /** Fails if a turn has started or the record or a control was written since `snapshot`, or if the ticket is gone. */
  takeTurn(turn: Turn, leases: TurnLeases, snapshot: GroupSnapshot, options: CallOptions): Promise<boolean> {
    const { revision, controls, isTurnStored, ticket } = snapshot;
    const compare = [this.keys.turns, this.keys.state, ...controls].map((range) => unchangedSince(range, revision));
    if (isTurnStored) compare.push(present(this.#key('turns')));
    else if (ticket !== undefined) compare.push(present({ key: ticket.key }));
    return this.#commit(compare, this.#buildTurnWrites(turn, leases), options);
  }

  /** Records a restart that is already in progress. */
  async recordActiveTurn(turn: Turn, leases: TurnLeases, options: CallOptions): Promise<void> {
    await this.#commit([], this.#buildTurnWrites(turn, leases), options);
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

  /** Writes what differs between the two records. Fails if any track's record has changed since `snapshot`. */
  putRecord(
    track: string,
    before: RolloutRecord,
    after: RolloutRecord,
    snapshot: GroupSnapshot,
    options: CallOptions,
  ): Promise<boolean> {
    const versions = toStoredVersions(isCanaryTrack(track) ? { ...after, stable: undefined } : after);
    const [writes, haltKey] = [[put(this.#key('versions', track), encodeRecord(versions))], this.#key('halts', track)];
    if (after.halt !== before.halt) writes.push(after.halt ? put(haltKey, encodeRecord(after.halt)) : del(haltKey));
    return this.#commit([unchangedSince(this.keys.state, snapshot.revision)], writes, options);
  }

  async deleteHalt({ change, revision }: StoredHalt, options: CallOptions): Promise<void> {
    const key = this.#key('halts', change.track);
    await this.#commit([unchanged(key, revision)], [del(key)], options);
  }

  #key(section: Section, name = this.#id): string {
    return this.keys.record(section, name);
  }

  /** The turn invalidates all answers to calls, because this instance may have given one. */
  #buildTurnWrites(turn: Turn, leases: TurnLeases): RequestOp[] {
    return [
      ...QUEUES.map((queue) => del(this.#key(queue))),
      del(this.keys.section('calls')),
      put(this.#key('turns'), encodeRecord(turn), leases.turn),
      put(this.#key('alive'), encodeRecord(undefined), leases.marker),
      put(this.#key('lastTurn', LAST_TURN_NAME), encodeRecord(undefined)),
    ];
  }

  async #commit(compare: Compare[], success: RequestOp[], options: CallOptions): Promise<boolean> {
    return (await this.#client.txn({ compare, success }, options)).succeeded;
  }
}
