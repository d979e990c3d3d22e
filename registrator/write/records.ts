/**
 * Writes what people should know about the services of this agent: keys below `/_roster/`, on the agent's leases. They
 * follow after the services themselves, and a store that refuses them does not affect the services.
 */
import type { CallOptions } from '../../client/kv/api.ts';
import { DENIED_RETRY_MS, isDenial } from '../../client/kv/denial.ts';
import { RosterError } from '../../core/errors.ts';
import { type Logger, silentLogger } from '../../lib/host/log.ts';
import { FAILURES_PREFIX } from '../../model/services/failure.ts';
import { READS_PREFIX } from '../../model/services/reads.ts';
import type { Leases } from './leases.ts';
import { batches, planWrites, type StoredPair } from './plan.ts';
import { refusalText } from './refusal.ts';
import type { Registry } from './registries/registry.ts';
import { StoredKeys } from './stored-keys.ts';
import { Transactions } from './transactions.ts';

export const isRecordKey = (key: string): boolean => key.startsWith(FAILURES_PREFIX) || key.startsWith(READS_PREFIX);

/** What the agent wants to tell. */
export interface RecordSource {
  /** The keys that are read once at the start, because a previous run may have written them. */
  restorable(): string[];
  /** Called once with these keys and their values. */
  restore(found: ReadonlyMap<string, string>): void;
  /** Returns the records by key. */
  wanted(): ReadonlyMap<string, { readonly value: string }>;
}

export interface RecordOptions {
  readonly hostname: string;
  readonly callTimeoutMs: number;
}

export class Records {
  readonly #source: RecordSource;
  readonly #registry: Registry;
  readonly #leases: Leases;
  readonly #log: Logger;
  readonly #signal: AbortSignal;
  readonly #options: RecordOptions;
  readonly #stored: StoredKeys;
  readonly #transactions: Transactions;
  #isRestored = false;
  #verifyDue = false;
  #warned = false;
  #restsUntilMs = 0;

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
    // What happens to a record is no news for the operator.
    this.#stored = new StoredKeys(registry, options.hostname, leases, silentLogger);
    const { callTimeoutMs } = options;
    this.#transactions = new Transactions({ registry, leases, stored: this.#stored, signal, callTimeoutMs });
  }

  get pairs(): ReadonlyMap<string, StoredPair> {
    return this.#stored.pairs;
  }

  /** Takes on a record that came with a lease of the previous process. */
  assume(key: string, lease: bigint): void {
    this.#stored.assume(key, lease);
    this.#verifyDue = true;
  }

  /** Drops the records of a service that the store denies, and returns their leases. */
  forget(name: string): Set<bigint> {
    return this.#stored.forget((key) =>
      [FAILURES_PREFIX, READS_PREFIX].some((root) => key.startsWith(`${root}${name}/`)),
    );
  }

  /** Writes what differs; with `verify`, after a comparison with the store. Rejects only if the agent has a bug. */
  async update(verify: boolean): Promise<void> {
    this.#verifyDue ||= verify;
    if (performance.now() < this.#restsUntilMs) return;
    try {
      await this.#write();
      this.#warned = false;
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      this.#verifyDue = true;
      if (!this.#signal.aborted) this.#failed(error);
    }
  }

  async #write(): Promise<void> {
    const options: CallOptions = { signal: this.#signal, timeoutMs: this.#options.callTimeoutMs };
    if (!this.#isRestored) {
      const values = new Map<string, string>();
      for (const batch of batches(this.#source.restorable())) {
        for (const found of await this.#registry.read(batch, options)) if (found) values.set(found.key, found.value);
      }
      this.#source.restore(values);
      this.#isRestored = true;
    }
    const wanted = this.#source.wanted();
    const added = [...wanted.keys()].filter((key) => !this.pairs.has(key));
    await (this.#verifyDue ? this.#stored.verify(wanted, options) : this.#stored.read(added, wanted, options));
    this.#verifyDue = false;
    this.#stored.forgetForeign(wanted);
    const isWritten = await this.#transactions.write(planWrites(wanted, this.pairs, this.#leases));
    // Another agent writes the same keys, and the next comparison leaves them to it.
    if (!isWritten) this.#verifyDue = true;
  }

  /** Warns once. If the store does not answer, the agent says so itself. */
  #failed(error: RosterError): void {
    const isDenied = isDenial(error);
    if (isDenied) this.#restsUntilMs = performance.now() + DENIED_RETRY_MS;
    const level = isDenied && !this.#warned ? 'warn' : 'debug';
    const prefixes = `${FAILURES_PREFIX} and ${READS_PREFIX}`;
    const reason = isDenied
      ? `permission denied: the user needs readwrite permission on ${prefixes}`
      : refusalText(error);
    this.#log[level]({ reason }, 'cannot publish health check failures; service registration is not affected');
    this.#warned ||= isDenied;
  }
}
