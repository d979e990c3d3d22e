/**
 * Records the crashes of instances, which would otherwise look like deliberate stops. Each instance that starts later
 * takes the place of one that has crashed, and deletes its record.
 */
import { hash } from 'node:crypto';
import type { Client } from '../../client/etcd/client.ts';
import type { CallOptions } from '../../client/kv/api.ts';
import { isDenial } from '../../client/kv/denial.ts';
import { deleteCrash, listCrashes } from '../../client/registration/crashes.ts';
import { hasCode, RosterError } from '../../core/errors.ts';
import { Backoff, sleep } from '../../lib/async/wait.ts';
import type { Logger } from '../../lib/log/log.ts';
import { CRASH_TTL_SECONDS, FAILURES_MAX, FAILURES_PREFIX, type FailureRecord } from '../../model/services/failure.ts';
import { formatEndpoint } from '../../model/services/instance.ts';
import { sanitizeText } from '../service/sanitize-text.ts';
import { type AgentService, fullName } from '../service/service.ts';
import type { LifeEvent } from '../service/sink.ts';

export type CrashClient = Pick<Client, 'getPrefix' | 'put' | 'txn' | 'leaseGrant'>;

/** A service's crashes within this time share a lease, so that a crash loop does not pile up leases. */
const LEASE_SHARING_MS = 3_600_000;

export class CrashWriter {
  readonly #client: CrashClient;
  readonly #node: string;
  readonly #log: Logger;
  readonly #stop = new AbortController();
  readonly #call: CallOptions & { readonly timeoutMs: number };
  #queue: Promise<void> = Promise.resolve();
  #queued = 0;

  constructor(client: CrashClient, node: string, callTimeoutMs: number, log: Logger) {
    this.#client = client;
    this.#node = node;
    this.#log = log;
    this.#call = { timeoutMs: callTimeoutMs, signal: this.#stop.signal };
  }

  /** Events are applied in order. While {@link FAILURES_MAX} wait for the store, further ones are dropped. */
  note(service: AgentService, event: LifeEvent): void {
    if (this.#queued >= FAILURES_MAX) return;
    this.#queued++;
    this.#queue = this.#queue.then(() => this.#retry(service, event)).finally(() => this.#queued--);
  }

  /** Waits for the queued events, but for no longer than one call may take. */
  async close(): Promise<void> {
    await Promise.race([this.#queue, sleep(this.#call.timeoutMs, this.#stop.signal)]);
    this.#stop.abort();
    await this.#queue;
  }

  async #retry(service: AgentService, event: LifeEvent): Promise<void> {
    const { signal } = this.#stop;
    for (const backoff = new Backoff(); !signal.aborted; await sleep(backoff.next(), signal)) {
      try {
        return await (event.kind === 'crashed' ? this.#record(service, event) : this.#clear(service, event));
      } catch (error) {
        if (!(error instanceof RosterError)) throw error;
        this.#log.debug({ service: fullName(service), reason: error.message }, 'cannot update the crash records');
        if (isDenial(error)) return;
      }
    }
  }

  async #record(service: AgentService, { atMs, subject, reason }: LifeEvent & { kind: 'crashed' }): Promise<void> {
    const since = new Date(atMs).toISOString();
    const record: FailureRecord = {
      since,
      address: formatEndpoint(service),
      agent: this.#node,
      host: this.#node,
      exited: true,
      checks: [{ check: sanitizeText(subject), since, output: reason }],
    };
    const lease =
      hash('sha256', `${service.name} ${Math.floor(Date.now() / LEASE_SHARING_MS)}`, 'buffer').readBigUInt64BE() >> 1n;
    await this.#client.leaseGrant(CRASH_TTL_SECONDS, { ...this.#call, id: lease }).catch((error: unknown) => {
      if (!hasCode(error, 'LeaseExist')) throw error;
    });
    await this.#client.put(FAILURES_PREFIX + fullName(service), JSON.stringify(record), { ...this.#call, lease });
  }

  /** A replacement may have a new ID and, in a container, even a new node name. */
  async #clear({ name, id }: AgentService, event: Exclude<LifeEvent, { kind: 'crashed' }>): Promise<void> {
    const candidates = (await listCrashes(this.#client, name, this.#call))
      .filter((crash) => crash.id === id || (event.kind === 'started' && crash.sinceMs <= event.atMs))
      .map((crash) => ({ crash, distance: crash.id === id ? 0 : crash.node === this.#node ? 1 : 2 }))
      .sort((a, b) => a.distance - b.distance || a.crash.sinceMs - b.crash.sinceMs);
    for (const { crash } of candidates) if (await deleteCrash(this.#client, crash, this.#call)) return;
  }
}
