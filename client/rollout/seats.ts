/**
 * Remembers the members that have vanished, so that the last survivor does not take itself for a lone instance. Each
 * instance that has served keeps a seat, which outlives its member record.
 */
import type { KeyValue } from '../../core/wire/messages.ts';
import { decodeName } from '../../model/renderer-report.ts';
import { RECONNECT_GRACE_MS, VANISHED_MS } from '../../model/rollouts/policy.ts';
import { parseSeat, type Seat } from '../../model/rollouts/records.ts';
import { REPORT_TTL_SECONDS } from '../config/subscriber-key.ts';
import type { CallOptions, EtcdClient } from '../kv/api.ts';
import { decodeText } from '../kv/key.ts';
import { del, get, put, unchanged } from '../kv/txn.ts';
import { encodeRecord, type GroupKeys, parseRecordName } from './group-keys.ts';
import type { GroupSnapshot } from './group-reader.ts';

const REFRESH_MS = 3_600_000;
/** By then, the record of a member that died before this one joined has expired. */
const REPLACEMENT_MS = REPORT_TTL_SECONDS * 1_000 + RECONNECT_GRACE_MS / 2;

interface Vacancy extends Seat {
  readonly stored: KeyValue;
}

const isExpired = ({ seenMs }: Seat): boolean => Date.now() - seenMs > VANISHED_MS;

export class Seats {
  readonly #client: EtcdClient;
  readonly #keys: GroupKeys;
  readonly #name: string;
  #hasJoined = false;
  /** Set until a new member has looked for the one that it replaces. */
  #replacement: { readonly revision: number; readonly dueMs: number } | undefined;
  #writtenMs = Number.NEGATIVE_INFINITY;
  /** When the next write is due. */
  dueMs = Number.POSITIVE_INFINITY;

  constructor(client: EtcdClient, keys: GroupKeys, instance: string) {
    this.#client = client;
    this.#keys = keys;
    this.#name = encodeURIComponent(instance);
  }

  async reconcile({ seats, hasSeat, revision }: GroupSnapshot, isSteady: boolean, options: CallOptions): Promise<void> {
    const nowMs = performance.now();
    if (!this.#hasJoined && !hasSeat && seats > 0) this.#replacement = { revision, dueMs: nowMs + REPLACEMENT_MS };
    this.#hasJoined = true;
    this.dueMs = Number.POSITIVE_INFINITY;
    if (!isSteady && this.#writtenMs === Number.NEGATIVE_INFINITY) return;
    if (!hasSeat || nowMs >= this.#writtenMs + REFRESH_MS) {
      await this.#client.txn({ success: [this.#put(false)] }, options);
      this.#writtenMs = nowMs;
    }
    while (this.#replacement !== undefined && nowMs >= this.#replacement.dueMs) {
      const joined = this.#replacement.revision;
      const vacancies = await this.#listVacancies(options);
      const older = vacancies.filter((each) => !isExpired(each) && each.stored.create_revision <= joined);
      const replaced = older.find(({ hasLeft }) => hasLeft) ?? older[0];
      for (const expired of vacancies.filter(isExpired)) await this.#remove(expired, options);
      if (replaced === undefined || (await this.#remove(replaced, options))) this.#replacement = undefined;
    }
    this.dueMs = this.#replacement?.dueMs ?? this.#writtenMs + REFRESH_MS;
  }

  async listVanished(options: CallOptions): Promise<string[]> {
    const vanished = (await this.#listVacancies(options)).filter((each) => !each.hasLeft && !isExpired(each));
    return vanished.map(({ stored }) => decodeName(parseRecordName(stored)));
  }

  async forgetVanished(options: CallOptions): Promise<void> {
    for (const vacancy of await this.#listVacancies(options)) await this.#remove(vacancy, options);
  }

  /** Must be called while the member record still exists. */
  async leave(options: CallOptions): Promise<void> {
    const key = this.#keys.record('seats', this.#name);
    const counts = (['seats', 'members'] as const).map((each) => get(this.#keys.section(each), { count_only: true }));
    const { responses } = await this.#client.txn({ success: [...counts, del(key)] }, options);
    const [seats, members] = responses.map(({ response_range }) => response_range?.count ?? 0);
    if (seats! > members! && responses[2]!.response_delete_range!.deleted > 0)
      await this.#client.txn({ success: [this.#put(true)] }, options);
  }

  #put(hasLeft: boolean): ReturnType<typeof put> {
    return put(this.#keys.record('seats', this.#name), encodeRecord({ seenMs: Date.now(), hasLeft }));
  }

  async #listVacancies(options: CallOptions): Promise<Vacancy[]> {
    const success = [get(this.#keys.section('seats')), get(this.#keys.section('members'), { keys_only: true })];
    const { responses } = await this.#client.txn({ success }, options);
    const [seats = [], members = []] = responses.map(({ response_range }) => response_range!.kvs);
    // A member key has a suffix if another process has the same name.
    const present = new Set([this.#name, ...members.map((stored) => parseRecordName(stored).split('@')[0])]);
    return seats.flatMap((stored) =>
      present.has(parseRecordName(stored)) ? [] : { ...parseSeat(decodeText(stored.value)), stored },
    );
  }

  async #remove({ stored }: Vacancy, options: CallOptions): Promise<boolean> {
    const request = { compare: [unchanged(stored, stored.mod_revision)], success: [del(stored)] };
    return (await this.#client.txn(request, options)).succeeded;
  }
}
