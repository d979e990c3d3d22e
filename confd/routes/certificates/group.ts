/** Connects a renderer's replica to the store and the key file. */
import { RecordCipher } from '../../../client/certificates/record-cipher.ts';
import type { EtcdClient } from '../../../client/kv/api.ts';
import { isDenial } from '../../../client/kv/denial.ts';
import { prefixRange } from '../../../client/kv/key.ts';
import { ClientStore } from '../../../client/kv/model-store.ts';
import { FreshnessTracker } from '../../../client/mirror/freshness.ts';
import { mirror } from '../../../client/mirror/mirror.ts';
import type { SecretKeys } from '../../../client/secrets/secret-keys.ts';
import { isTransient } from '../../../core/errors.ts';
import { toByteString } from '../../../core/util/bytes.ts';
import { EventType, type KeyValue } from '../../../core/wire/messages.ts';
import { Notifier } from '../../../lib/async/notifier.ts';
import { ScheduledTask } from '../../../lib/async/scheduled-task.ts';
import { toErrorMessage } from '../../../lib/log/log.ts';
import type { StoreAccess } from '../../../model/certificate-report.ts';
import {
  formatGroupPrefix,
  isPathOf,
  parseRecordKey,
  type RecordPath,
} from '../../../model/certificates/record-keys.ts';
import type { GroupRecord } from '../../../model/certificates/records.ts';
import { InvalidRecord } from '../../../model/invalid-record.ts';
import { splitIntoChunks } from '../../../model/nested-writes.ts';
import type { CertificateReplica, ConditionalWrite, StoredRecord } from './replica.ts';

/** Limit on the wait for the first list, and for the watch to deliver a write. */
const WAIT_MS_MAX = 5_000;
const DENIED_RETRY_MS = 10_000;
/** Paces a renderer against a writer that keeps deleting the records. */
const REPAIR_DELAY_MS = 250;
const REPAIRS_PER_WRITE = 16;
const RETRY_MS = 5_000;
const NAMED_RECORDS_MAX = 3;

export interface GroupDeps {
  readonly client: EtcdClient;
  readonly keyFile: { readonly keys: SecretKeys };
  /** Set if nothing may be written to the store. */
  readonly isReadOnly: boolean;
  onChange(): void;
}

export class CertificateGroup {
  readonly replica: CertificateReplica;
  readonly prefix: string;
  readonly #name: string;
  readonly #deps: GroupDeps;
  readonly #stop = new AbortController();
  readonly #activity = new Notifier();
  readonly #repairer = new ScheduledTask(() => this.#repair(), { unref: true });
  /** Kept in order to decrypt them again when the key file changes. */
  #pairs = new Map<RecordPath, KeyValue>();
  #keys: SecretKeys;
  #cipher: RecordCipher;
  #access: StoreAccess = 'unknown';
  #listedMs = Number.POSITIVE_INFINITY;
  #writeError: string | undefined;
  #following: Promise<void> | undefined;

  constructor(name: string, replica: CertificateReplica, deps: GroupDeps) {
    this.replica = replica;
    this.prefix = formatGroupPrefix(name);
    this.#name = name;
    this.#deps = deps;
    this.#keys = deps.keyFile.keys;
    this.#cipher = new RecordCipher(this.#keys, name);
  }

  get access(): StoreAccess {
    return this.#access;
  }

  /** When the store was last read in full, or was found to lack a record, on the `performance.now()` clock. */
  get listedMs(): number {
    return this.#listedMs;
  }

  get cipher(): RecordCipher {
    return this.#cipher;
  }

  get problems(): string[] {
    const unreadable = [...this.replica.stored].flatMap(([path, { record }]) =>
      record instanceof InvalidRecord && !isPathOf(path, 'members') ? { path, reason: record.reason } : [],
    );
    const problems = this.#writeError === undefined ? [] : [`cannot write to ${this.prefix}: ${this.#writeError}`];
    if (unreadable[0] === undefined) return problems;
    const names = unreadable.slice(0, NAMED_RECORDS_MAX).map(({ path }) => JSON.stringify(path.slice(0, 100)));
    const others = unreadable.length > names.length ? ` and ${unreadable.length - names.length} more` : '';
    return [
      `cannot read ${names.join(', ')}${others} in certificate group ${this.#name}: ${unreadable[0].reason}; ` +
        "the local copies stay in use; give this renderer the group's --secret-key-file or another --certificate-group, " +
        'or run rosterctl certificate delete --unreadable',
      ...problems,
    ];
  }

  /** Resolves once the store has responded, or after a few seconds. Never rejects. */
  async start(): Promise<void> {
    this.#following = this.#follow();
    await this.#waitUntil(() => this.#access !== 'unknown');
  }

  /** Applies a changed key file. */
  refreshKeys(): void {
    if (this.#keys === this.#deps.keyFile.keys) return;
    this.#keys = this.#deps.keyFile.keys;
    this.#cipher = new RecordCipher(this.#keys, this.#name);
    if (this.#access === 'granted') this.#applyList();
    this.#handleChange();
  }

  /** Resolves with whether the changes are known to have been applied, once the replica reflects the outcome. */
  async commit(changes: readonly ConditionalWrite[]): Promise<boolean> {
    try {
      const isCommitted = await new ClientStore(this.#deps.client, { signal: this.#stop.signal }).commit({
        conditions: changes.map(({ path, modRevision }) => ({
          key: this.prefix + path,
          operator: 'equals',
          modRevision,
        })),
        writes: changes.map(({ path, content }) => ({
          key: this.prefix + path,
          value: content && this.#cipher.encrypt({ path, content } as GroupRecord),
        })),
      });
      this.#writeError = undefined;
      if (isCommitted) for (const change of changes) this.replica.noteCommitted(change);
      await this.#waitUntil(() =>
        changes.some(({ path, modRevision }) => this.replica.getRevision(path) !== modRevision),
      );
      return isCommitted;
    } catch (error) {
      // The renderer itself reports an unreachable store.
      if (!isTransient(error) && !this.#stop.signal.aborted) this.#writeError = toErrorMessage(error);
      return false;
    }
  }

  /** Writes what {@link CertificateReplica.listRepairs} returns. */
  requestRepair(): void {
    if (!this.#deps.isReadOnly && this.#access === 'granted') this.#repairer.runIn(REPAIR_DELAY_MS);
  }

  async close(): Promise<void> {
    this.#stop.abort();
    await Promise.all([this.#following, this.#repairer.close()]);
  }

  #waitUntil(isDone: () => boolean): Promise<void> {
    return this.#activity.waitUntil(isDone, { signal: this.#stop.signal, timeoutMs: WAIT_MS_MAX });
  }

  async #follow(): Promise<void> {
    const setAccess = (access: StoreAccess): number => {
      if (access !== this.#access) {
        this.#access = access;
        this.#handleChange();
      }
      return DENIED_RETRY_MS;
    };
    const updates = mirror(this.#deps.client, prefixRange(this.prefix), {
      signal: this.#stop.signal,
      tracker: new FreshnessTracker(),
      onDenied: () => setAccess('denied'),
      onError: (error) => isDenial(error) && setAccess('denied'),
      onConfirmed: () => this.#access === 'denied' && Number.isFinite(this.#listedMs) && setAccess('granted'),
    });
    for await (const update of updates) {
      if (update.kind === 'list') {
        this.#pairs = new Map(update.kvs.flatMap((pair) => listPaths(pair).map((path) => [path, pair])));
        this.#access = 'granted';
        this.#applyList();
      } else if (update.kind === 'events') {
        for (const { type, kv } of update.events)
          for (const path of listPaths(kv)) this.#applyEvent(path, type === EventType.values.DELETE ? undefined : kv);
      } else continue;
      this.#handleChange();
    }
  }

  #applyList(): void {
    this.#listedMs = performance.now();
    this.replica.applyList(new Map([...this.#pairs].map(([path, pair]) => [path, this.#decrypt(path, pair)])));
  }

  #applyEvent(path: RecordPath, pair: KeyValue | undefined): void {
    if (pair === undefined) this.#pairs.delete(path);
    else this.#pairs.set(path, pair);
    // Only a wipe deletes the account.
    if (pair === undefined && isPathOf(path, 'account')) this.#listedMs = performance.now();
    this.replica.apply(path, pair && this.#decrypt(path, pair));
  }

  #decrypt(path: RecordPath, pair: KeyValue): StoredRecord {
    const record = this.#cipher.decrypt(path, toByteString(pair.value));
    return { record, createRevision: pair.create_revision, modRevision: pair.mod_revision };
  }

  #handleChange(): void {
    this.#activity.notify();
    this.requestRepair();
    this.#deps.onChange();
  }

  async #repair(): Promise<void> {
    const isCurrent = ({ path, modRevision }: ConditionalWrite): boolean =>
      this.replica.getRevision(path) === modRevision;
    for (const chunk of splitIntoChunks(this.replica.listRepairs(), REPAIRS_PER_WRITE)) {
      // Another renderer may have been faster. Its writes lead to another pass.
      const changes = chunk.filter(isCurrent);
      if (changes.length > 0 && !(await this.commit(changes)) && changes.every(isCurrent))
        return this.#repairer.runIn(RETRY_MS);
    }
  }
}

const listPaths = ({ key }: KeyValue): RecordPath[] => [parseRecordKey(key)?.path ?? []].flat();
