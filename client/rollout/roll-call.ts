/** Finds out which other members are serving; see model/rollouts/availability.ts. */
import type { KeyValue } from '../../core/wire/messages.ts';
import { hasEnoughPeers, type Peer } from '../../model/rollouts/availability.ts';
import { parseCall, parseMember } from '../../model/rollouts/records.ts';
import type { CallOptions, EtcdClient } from '../kv/api.ts';
import { splitIntoBatches } from '../kv/batches.ts';
import { decodeText, type RequestRange } from '../kv/key.ts';
import { get, put, unchanged } from '../kv/txn.ts';
import { encodeRecord, type GroupKeys, indexByName, parseRecordName } from './group-keys.ts';

/** In a large group, the first page usually has enough serving members. */
const PAGE_SIZE = 16;
const BATCH_CALLS_MAX = 100;

export interface PeerList {
  readonly peers: readonly Peer[];
  /** Whether any member had a turn when the list was read. */
  readonly hasTurns: boolean;
  /** The ranges in which a change can affect the list. */
  readonly ranges: readonly RequestRange[];
}

export class RollCall {
  readonly #client: EtcdClient;
  readonly #keys: GroupKeys;
  /** This instance's calls that were still stored at the last read, by member. */
  readonly #sentCalls = new Map<string, { readonly sentMs: number; readonly revision: number }>();

  constructor(client: EtcdClient, keys: GroupKeys) {
    this.#client = client;
    this.#keys = keys;
  }

  /** Reads members until there are enough candidates. `lease` is the one that this instance's calls are attached to. */
  async listPeers(ownKeyName: string, required: number, lease: bigint, options: CallOptions): Promise<PeerList> {
    const [members, calls] = [this.#keys.section('members'), this.#keys.section('calls')];
    for (let limit = required + PAGE_SIZE; ; limit *= 4) {
      const success = [get(members, { limit }), get(calls), get(this.#keys.section('turns'), { count_only: true })];
      const { responses } = await this.#client.txn({ success }, options);
      const [page, stored, turns] = responses.map(({ response_range }) => response_range!);
      const ownCalls = this.#matchCalls(stored!.kvs, lease);
      const peers: Peer[] = [];
      for (const [keyName, text] of indexByName(page!.kvs)) {
        const member = keyName === ownKeyName ? undefined : parseMember(text);
        if (member !== undefined) peers.push({ keyName, member, call: ownCalls.get(keyName) });
      }
      if (!page!.more || hasEnoughPeers(peers, required, performance.now()))
        return { peers, hasTurns: turns!.count > 0, ranges: [members, calls] };
    }
  }

  async call(peers: readonly Peer[], lease: bigint, options: CallOptions): Promise<void> {
    for (const batch of splitIntoBatches(peers, BATCH_CALLS_MAX, ({ keyName }) => keyName.length)) {
      const sentMs = performance.now();
      const value = encodeRecord({ isAnswered: false });
      const success = batch.map(({ keyName }) => put(this.#keys.record('calls', keyName), value, lease));
      const { revision } = (await this.#client.txn({ success }, options)).header!;
      for (const { keyName } of batch) this.#sentCalls.set(keyName, { sentMs, revision });
    }
  }

  /** Confirms that this instance is serving. */
  async answer(call: KeyValue, options: CallOptions): Promise<void> {
    const answer = put(call, encodeRecord({ isAnswered: true }), 0n, { ignore_lease: true });
    await this.#client.txn({ compare: [unchanged(call, call.mod_revision)], success: [answer] }, options);
  }

  /** Ignores calls that another instance has sent, or that a restore has brought back. */
  #matchCalls(stored: readonly KeyValue[], lease: bigint): Map<string, Peer['call']> {
    const calls = new Map<string, Peer['call']>();
    for (const call of stored) {
      const sent = this.#sentCalls.get(parseRecordName(call));
      if (sent === undefined || call.lease !== lease || call.mod_revision < sent.revision) continue;
      calls.set(parseRecordName(call), { sentMs: sent.sentMs, ...parseCall(decodeText(call.value)) });
    }
    for (const name of this.#sentCalls.keys()) if (!calls.has(name)) this.#sentCalls.delete(name);
    return calls;
  }
}
