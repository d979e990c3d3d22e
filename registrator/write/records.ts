/**
 * Writes informational records about this agent's services under `/_roster/`, attached to the agent's leases. Records
 * are written after the services, so a rejected record does not affect registration.
 */
import type { CallOptions } from '../../client/kv/api.ts';
import { DENIED_RETRY_MS, isDenial } from '../../client/kv/denial.ts';
import { RosterError } from '../../core/errors.ts';
import { type Logger, silentLogger } from '../../lib/log/log.ts';
import { FAILURES_PREFIX } from '../../model/services/failure.ts';
import { READS_PREFIX } from '../../model/services/reads.ts';
import type { Leases } from './leases.ts';
import { planWrites, type StoredPair, toBatches } from './plan.ts';
import type { Registry } from './registries/registry.ts';
import { describeStoreError } from './store-errors.ts';
import { StoredKeys } from './stored-keys.ts';
import { TransactionWriter } from './transactions.ts';

export const isRecordKey = (key: string): boolean => key.startsWith(FAILURES_PREFIX) || key.startsWith(READS_PREFIX);

/** Supplies the records to publish. */
export interface RecordSource {
  /** Keys to read once at startup, because a previous run may have written them. */
  listRestorableKeys(): string[];
  /** Called once with the restorable keys that were found and their values. */
  restore(found: ReadonlyMap<string, string>): void;
  /** Returns the desired records, keyed by store key. */
  listDesired(): ReadonlyMap<string, { readonly value: string }>;
}

export interface RecordOptions {
  readonly hostname: string;
  readonly callTimeoutMs: number;
}

export class RecordWriter {
  readonly #source: RecordSource;
  readonly #registry: Registry;
  readonly #leases: Leases;
  readonly #log: Logger;
  readonly #signal: AbortSignal;
  readonly #options: RecordOptions;
  readonly #storedKeys: StoredKeys;
  readonly #transactions: TransactionWriter;
  #isRestored = false;
  #needsVerification = false;
  #hasWarned = false;
  #pausedUntilMs = 0;

  constructor(
    source: RecordSource,
    registry: Registry,
    leases: Leases,
    log: Logger,
    signal: AbortSignal,
    options: RecordOptions,
  ) {
    this.#source = source;
    this.#registry = registry;
    this.#leases = leases;
    this.#log = log;
    this.#signal = signal;
    this.#options = options;
    // Conflicts over these records are not worth logging.
    this.#storedKeys = new StoredKeys(registry, options.hostname, leases, silentLogger);
    const { callTimeoutMs } = options;
    this.#transactions = new TransactionWriter({ registry, leases, stored: this.#storedKeys, signal, callTimeoutMs });
  }

  get pairs(): ReadonlyMap<string, StoredPair> {
    return this.#storedKeys.pairs;
  }

  countKeys(lease: bigint): number {
    return this.#storedKeys.countKeys(lease);
  }

  /** Adopts a record attached to a lease inherited from the previous process. */
  assume(key: string, lease: bigint): void {
    this.#storedKeys.assume(key, lease);
    this.#needsVerification = true;
  }

  /** Drops the records of a denied service and returns their leases. */
  forget(name: string): Set<bigint> {
    return this.#storedKeys.forget((key) =>
      [FAILURES_PREFIX, READS_PREFIX].some((root) => key.startsWith(`${root}${name}/`)),
    );
  }

  /** Writes any differences. With `verify`, rereads the store first. Rejects only on a bug. */
  async update(verify: boolean): Promise<void> {
    this.#needsVerification ||= verify;
    if (performance.now() < this.#pausedUntilMs) return;
    try {
      await this.#write();
      this.#hasWarned = false;
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      this.#needsVerification = true;
      if (!this.#signal.aborted) this.#handleFailure(error);
    }
  }

  async #write(): Promise<void> {
    const options: CallOptions = { signal: this.#signal, timeoutMs: this.#options.callTimeoutMs };
    if (!this.#isRestored) {
      const values = new Map<string, string>();
      for (const batch of toBatches(this.#source.listRestorableKeys())) {
        for (const found of await this.#registry.read(batch, options)) if (found) values.set(found.key, found.value);
      }
      this.#source.restore(values);
      this.#isRestored = true;
    }
    const desired = this.#source.listDesired();
    const added = [...desired.keys()].filter((key) => !this.pairs.has(key));
    await (this.#needsVerification
      ? this.#storedKeys.verify(desired, options)
      : this.#storedKeys.read(added, desired, options));
    this.#needsVerification = false;
    this.#storedKeys.forgetForeignKeys(desired);
    const isWritten = await this.#transactions.write(planWrites(desired, this.pairs, this.#leases));
    // Another agent is writing the same keys. The next verification cedes them to that agent.
    if (!isWritten) this.#needsVerification = true;
  }

  /** Warns once about a denial. Outages are logged only at debug level, because the reconciler reports them. */
  #handleFailure(error: RosterError): void {
    const isDenied = isDenial(error);
    if (isDenied) this.#pausedUntilMs = performance.now() + DENIED_RETRY_MS;
    const level = isDenied && !this.#hasWarned ? 'warn' : 'debug';
    const prefixes = `${FAILURES_PREFIX} and ${READS_PREFIX}`;
    const reason = isDenied
      ? `permission denied: the user needs readwrite permission on ${prefixes}`
      : describeStoreError(error);
    this.#log[level]({ reason }, 'cannot publish health check failures; service registration is not affected');
    this.#hasWarned ||= isDenied;
  }
}
