/** Transactions on one group's records; see model/rollouts/records.ts. Each read or write is atomic. */
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import {
  type Compare,
  type KeyValue,
  type RangeResponse,
  type RequestOp,
  SortOrder,
  SortTarget,
} from '../../core/wire/messages.ts';
import { type Change, isSameChange } from '../../model/rollouts/change.ts';
import type { Group, StoredHalt } from '../../model/rollouts/decisions.ts';
import {
  type Baseline,
  formatGroupPrefix,
  formatRecord,
  formatResumeKey,
  type GroupName,
  type Halt,
  parseBaseline,
  parseHalt,
  parseResumedHalts,
  parseTurn,
  SECTIONS,
  type Section,
  type Turn,
} from '../../model/rollouts/records.ts';
import type { CallOptions, EtcdClient } from '../kv/api.ts';
import { isDenial, isPermitted } from '../kv/denial.ts';
import { decodeText, type KeyRange, keyBytes, prefixRange } from '../kv/key.ts';
import { del, get, present, put, unchanged, unchangedSince } from '../kv/txn.ts';
import { isSuperseded } from './stamps.ts';

export interface GroupSnapshot extends Group {
  readonly revision: number;
  /** The IDs of the halts that an operator has lifted. Undefined if the user lacks permission to read them. */
  readonly resumedHaltIds: readonly string[] | undefined;
  /** This instance's own records, as currently stored. */
  readonly ticket: KeyValue | undefined;
  readonly isTurnStored: boolean;
  readonly turnLease: bigint | undefined;
}

export interface AbandonedTurn {
  readonly stored: KeyValue;
  /** Undefined if the record is invalid. */
  readonly turn: Turn | undefined;
}

const COUNT_ONLY = { count_only: true } as const;
/** A small sample of records is enough to identify the change that is rolling out. */
const SAMPLE_SIZE = 8;

const encode = (record: Parameters<typeof formatRecord>[0]): Buffer => Buffer.from(formatRecord(record));
const toSingleKeyRange = (key: string): KeyRange => ({ key: keyBytes(key), range_end: '' });
const parseRecordName = ({ key }: KeyValue): string => byteStringToUtf8(key.slice(key.lastIndexOf('/') + 1));

export class GroupStore {
  readonly #client: EtcdClient;
  readonly #root: string;
  /** Identifies this process's ticket and turn. */
  readonly #id: string;
  /** Undefined if the user lacks permission to read the key. */
  #resumeKey: string | undefined;

  constructor(client: EtcdClient, name: GroupName, id: string) {
    this.#client = client;
    this.#root = formatGroupPrefix(name);
    this.#resumeKey = formatResumeKey(name.prefix);
    this.#id = id;
  }

  /** The ranges that every instance watches. They change only a few times per rollout, regardless of group size. */
  get sharedRanges(): KeyRange[] {
    return [this.#stateRange, ...(this.#resumeKey === undefined ? [] : [toSingleKeyRange(this.#resumeKey)])];
  }

  /** The ranges that the instance at the head of the queue watches. */
  get headRanges(): KeyRange[] {
    return [this.#turnsRange, this.#getSectionRange('unhealthy')];
  }

  /** `member` is the last segment of this instance's member key, if it has written one. */
  async read(member: string | undefined, options: CallOptions): Promise<GroupSnapshot> {
    const success = [
      ...(['members', 'unhealthy', 'held', 'alive'] as const).map((section) =>
        get(this.#getSectionRange(section), COUNT_ONLY),
      ),
      ...(['members', 'unhealthy'] as const).map((section) => get(this.#key(section, member ?? this.#id), COUNT_ONLY)),
      ...(['queue', 'held', 'alive'] as const).map((section) => get(this.#key(section))),
      get(this.#getSectionRange('halts')),
      get(this.#getSectionRange('baselines')),
      ...(this.#resumeKey === undefined ? [] : [get(this.#resumeKey)]),
    ];
    const response = await this.#client.txn({ success }, options).catch(async (error: unknown) => {
      // An instance without permission to read releases can still take turns.
      if (!isDenial(error) || this.#resumeKey === undefined) throw error;
      if (await isPermitted(this.#client, get(this.#resumeKey), options)) throw error;
      if (!(await isPermitted(this.#client, get(this.#stateRange), options))) throw error;
      this.#resumeKey = undefined;
    });
    if (response === undefined) return this.read(member, options);
    const ranges = response.responses.map(({ response_range }) => response_range as RangeResponse);
    const [members = 0, unhealthy = 0, held = 0, alive = 0, ownMember = 0, ownUnhealthy = 0] = ranges.map(
      ({ count }) => count,
    );
    const [ticket = [], ownHeld = [], ownAlive = [], halts = [], baselines = [], resume = []] = ranges
      .slice(6)
      .map(({ kvs }) => kvs);
    return {
      revision: response.header!.revision,
      members: members - ownMember,
      unhealthy: unhealthy - ownUnhealthy,
      turnCount: held - ownHeld.length,
      hasAbandonedTurns: held - ownHeld.length > alive - ownAlive.length,
      halts: halts.flatMap((stored) => {
        const halt = parseHalt(decodeText(stored.value));
        return halt?.change.track === parseRecordName(stored) ? { ...halt, revision: stored.mod_revision } : [];
      }),
      baselines: new Map(baselines.flatMap(toBaselineEntry)),
      resumedHaltIds:
        this.#resumeKey === undefined ? undefined : resume.flatMap(({ value }) => parseResumedHalts(decodeText(value))),
      ticket: ticket[0],
      isTurnStored: ownHeld.length > 0,
      turnLease: ownAlive[0]?.lease,
    };
  }

  /** Whether another instance is waiting for `change`, restarting with it, or has failed with it. */
  async isRollingOut(change: Change, options: CallOptions): Promise<boolean> {
    const success = (['queue', 'held', 'halts'] as const).map((section) =>
      get(this.#getSectionRange(section), { limit: SAMPLE_SIZE }),
    );
    const { responses } = await this.#client.txn({ success }, options);
    return responses
      .flatMap(({ response_range }) => response_range!.kvs)
      .some(
        (stored) =>
          parseRecordName(stored) !== this.#id && isSameChange(parseTurn(decodeText(stored.value))?.change, change),
      );
  }

  async enqueue(turn: Turn, lease: bigint, options: CallOptions): Promise<void> {
    await this.#client.put(this.#key('queue'), encode(turn), { ...options, lease });
  }

  /** Finds the ticket immediately ahead of this instance's ticket, at the snapshot's revision or later. */
  async findPredecessor(ticket: KeyValue, options: CallOptions): Promise<KeyValue | undefined> {
    const order = { sort_target: SortTarget.values.CREATE, sort_order: SortOrder.values.DESCEND };
    const request = { ...this.#getSectionRange('queue'), ...order, max_create_revision: ticket.create_revision - 1 };
    const [found] = (await this.#client.range({ ...request, limit: 1 }, options)).kvs;
    if (found === undefined || found.lease !== 0n) return found;
    // A ticket without a lease, as found in a copied store, would block the queue forever.
    await this.#client.txn({ success: [del(found)] }, options);
    return this.findPredecessor(ticket, options);
  }

  /** Fails if a turn has started or a halt or baseline was written since `snapshot`, or if the ticket is gone. */
  takeTurn(turn: Turn, lease: bigint, snapshot: GroupSnapshot, options: CallOptions): Promise<boolean> {
    const compare = [this.#turnsRange, this.#stateRange].map((range) => unchangedSince(range, snapshot.revision));
    compare.push(present(this.#key(snapshot.isTurnStored ? 'held' : 'queue')));
    return this.#commit(compare, [del(this.#key('queue')), ...this.#buildTurnWrites(turn, lease)], options);
  }

  /** Records a restart that is already in progress. */
  async recordActiveTurn(turn: Turn, lease: bigint, options: CallOptions): Promise<void> {
    await this.#commit([], [del(this.#key('queue')), ...this.#buildTurnWrites(turn, lease)], options);
  }

  /** Gives up the ticket and the turn. This works even when the store is full. */
  async leave(options: CallOptions): Promise<void> {
    await this.#commit(
      [],
      (['queue', 'held', 'alive'] as const).map((section) => del(this.#key(section))),
      options,
    );
  }

  async listAbandonedTurns(options: CallOptions): Promise<AbandonedTurn[]> {
    const success = [get(this.#getSectionRange('held')), get(this.#getSectionRange('alive'), { keys_only: true })];
    const [held = [], alive = []] = (await this.#client.txn({ success }, options)).responses.map(
      ({ response_range }) => response_range!.kvs,
    );
    const names = new Set([this.#id, ...alive.map(parseRecordName)]);
    return held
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
    { id, instance, change, previous, reason }: Halt,
    snapshot: GroupSnapshot,
    options: CallOptions,
  ): Promise<boolean> {
    const halt = { id, instance, change, previous, reason };
    const writes = [put(this.#key('halts', change.track), encode(halt))];
    const stored = snapshot.baselines.get(change.track);
    // The halted values are the current ones. Compare by value, because a rewrite changes the stamps.
    if (
      stored === undefined ||
      (stored.change.local === change.local && !(await isSuperseded(this.#client, stored.change, options)))
    ) {
      const key = this.#key('baselines', change.track);
      const isUsable = previous?.track === change.track && !isSameChange(previous, change);
      writes.push(isUsable ? put(key, encode({ change: previous, isTested: false })) : del(key));
    }
    return this.#commit([unchangedSince(this.#stateRange, snapshot.revision)], writes, options);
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
    const write = baseline === undefined ? del(key) : put(key, encode(baseline));
    return this.#commit([unchangedSince(this.#stateRange, snapshot.revision)], [write], options);
  }

  get #stateRange(): KeyRange {
    return prefixRange(`${this.#root}state/`);
  }

  get #turnsRange(): KeyRange {
    return prefixRange(`${this.#root}turns/`);
  }

  #getSectionRange(section: Section): KeyRange {
    return prefixRange(this.#root + SECTIONS[section]);
  }

  #key(section: Section, name = this.#id): string {
    return this.#root + SECTIONS[section] + name;
  }

  #buildTurnWrites(turn: Turn, lease: bigint): RequestOp[] {
    return [put(this.#key('held'), encode(turn)), put(this.#key('alive'), encode(undefined), lease)];
  }

  async #commit(compare: Compare[], success: RequestOp[], options: CallOptions): Promise<boolean> {
    return (await this.#client.txn({ compare, success }, options)).succeeded;
  }
}

function toBaselineEntry(stored: KeyValue): [string, Baseline][] {
  const baseline = parseBaseline(decodeText(stored.value));
  if (baseline === undefined) return [];
  // After a restore, an instance can record a revision that the store has not reached.
  const revision = Math.min(baseline.change.revision, stored.mod_revision);
  return [[parseRecordName(stored), { ...baseline, change: { ...baseline.change, revision } }]];
}
