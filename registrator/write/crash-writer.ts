/**
 * Records the crashes of instances, which would otherwise look like deliberate stops. An instance that starts later
 * takes the place of one that has crashed, and deletes its record, unless it only replaces one that was stopped.
 */
import { hash } from 'node:crypto';
import type { Client } from '../../client/etcd/client.ts';
import type { CallOptions } from '../../client/kv/api.ts';
import { ignoreDenial, isDenial } from '../../client/kv/denial.ts';
import { deleteCrash, listCrashes, type StoredCrash } from '../../client/registration/crashes.ts';
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import { hasCode, RosterError } from '../../core/errors.ts';
import { Backoff, sleep } from '../../lib/async/wait.ts';
import type { Logger } from '../../lib/log/log.ts';
import { CRASH_TTL_SECONDS, FAILURES_MAX, FAILURES_PREFIX, type FailureRecord } from '../../model/services/failure.ts';
import { formatEndpoint } from '../../model/services/instance.ts';
import { sanitizeText } from '../service/sanitize-text.ts';
import { fullName } from '../service/service.ts';
import type { LifeEvent, LifeSubject } from '../service/sink.ts';

export type CrashClient = Pick<Client, 'getPrefix' | 'put' | 'txn' | 'leaseGrant'>;

/** A service's crashes within this time share a lease, so that a crash loop does not pile up leases. */
const LEASE_SHARING_MS = 3_600_000;

const SIBLINGS_MAX = 100;

export interface CrashWriterOptions {
  readonly hostname: string;
  /** The prefix of a layout whose keys are `<name>/<id>`, if the agent writes one. */
  readonly root: string | undefined;
  readonly callTimeoutMs: number;
}

export class CrashWriter {
  readonly #client: CrashClient;
  readonly #node: string;
  readonly #root: string | undefined;
  readonly #log: Logger;
  readonly #stop = new AbortController();
  readonly #call: CallOptions & { readonly timeoutMs: number };
  #queue: Promise<void> = Promise.resolve();
  #queued = 0;

  constructor(client: CrashClient, { hostname, root, callTimeoutMs }: CrashWriterOptions, log: Logger) {
    this.#client = client;
    this.#node = hostname;
    this.#root = root;
    this.#log = log;
    this.#call = { timeoutMs: callTimeoutMs, signal: this.#stop.signal };
  }

  /** Events are applied in order. While {@link FAILURES_MAX} wait for the store, further ones are dropped. */
  note(service: LifeSubject, event: LifeEvent): void {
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

  async #retry(service: LifeSubject, event: LifeEvent): Promise<void> {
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

  async #record(service: LifeSubject, { atMs, subject, reason }: LifeEvent & { kind: 'crashed' }): Promise<void> {
    const since = new Date(atMs).toISOString();
    const siblings = await this.#listSiblings(service);
    const record: FailureRecord = {
      since,
      address: formatEndpoint(service),
      agent: this.#node,
      host: this.#node,
      exited: true,
      siblings: siblings.length > SIBLINGS_MAX ? undefined : siblings,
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
  async #clear(service: LifeSubject, event: Exclude<LifeEvent, { kind: 'crashed' }>): Promise<void> {
    const crashes = await listCrashes(this.#client, service.name, this.#call);
    const own = crashes.filter(({ id }) => id === service.id);
    const earlier = event.kind === 'started' ? crashes.filter(({ sinceMs }) => sinceMs <= event.atMs) : [];
    const known = own.length > 0 || earlier.length === 0 ? undefined : await this.#listSiblings(service);
    const present = known && new Set([...known, ...crashes.map(({ id }) => id)]);
    const candidates = present ? earlier.filter((crash) => !replacesSibling(service.id, crash, present)) : own;
    const rank = ({ node }: StoredCrash): number => Number(node !== this.#node);
    for (const crash of candidates.sort((a, b) => rank(a) - rank(b) || a.sinceMs - b.sinceMs))
      if (await deleteCrash(this.#client, crash, this.#call)) return;
  }

  async #listSiblings({ name, id }: LifeSubject): Promise<string[]> {
    if (this.#root === undefined) return [];
    const prefix = `${this.#root}${name}/`;
    const found = await this.#client.getPrefix(prefix, { ...this.#call, keysOnly: true }).catch(ignoreDenial);
    return (found?.kvs ?? [])
      .map(({ key }) => byteStringToUtf8(key).slice(prefix.length))
      .filter((each) => each !== id);
  }
}

/** Whether `id` is, or fills the gap left by, an instance that outlived the crash. `present` are the others by now. */
function replacesSibling(id: string, crash: StoredCrash, present: ReadonlySet<string>): boolean {
  const before = new Set([...crash.siblings, crash.id]);
  return before.has(id) || before.difference(present).size > present.difference(before).size;
}
