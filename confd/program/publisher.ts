/**
 * Publishes the state of a renderer's templates in the store (`--publish`), one key for each template, on a lease. Writes
 * only what has changed. A store that refuses the keys does not affect the renderer.
 */
import { isDeepStrictEqual } from 'node:util';
import type { EtcdClient, KeptLease } from '../../client/api.ts';
import { GrpcStatus, RosterError } from '../../core/errors.ts';
import { type Logger, messageOf } from '../../lib/host/log.ts';
import { Backoff, sleep } from '../../lib/host/wait.ts';
import { type PublishedTemplate, publishedKey } from '../../model/renderer-report.ts';
import type { StatusPublisher } from '../render/renderer.ts';

export const LEASE_SECONDS = 30;
/** Delay after a change, because several states often change together. */
const SETTLE_MS = 50;
/** Minimum time between two writes, so that a busy template does not fill the history of the store. */
const PAUSE_MS = 1_000;
/** Delay before a failed write is repeated; doubles from the minimum to the maximum. */
const RETRY_MIN_MS = 1_000;
const RETRY_MAX_MS = 60_000;
/** A template that fails for this long is told once, and not again after each attempt. */
const STEADY_MS = 60_000;
/** Time limit for removing the keys at the end. */
const REVOKE_TIMEOUT_MS = 1_000;

export interface PublisherOptions {
  /** Name of this host in the keys. */
  node: string;
  /** Whether the outputs of the templates are published, too. */
  withOutput: boolean;
  log: Logger;
  /** Default: {@link STEADY_MS}. */
  steadyMs?: number;
}

export class Publisher implements StatusPublisher {
  readonly withOutput: boolean;
  readonly #client: EtcdClient;
  readonly #options: PublisherOptions;
  readonly #closed = new AbortController();
  readonly #written = new Map<string, PublishedTemplate>();
  /** Since when each template fails, by key. */
  #failedAt: ReadonlyMap<string, string> = new Map();
  readonly #done: Promise<void>;
  #read: () => readonly PublishedTemplate[] = () => [];
  #changed = false;
  #wake = () => {};
  #lease: KeptLease | undefined;
  #warned = false;

  /** The caller closes the client after {@link close}. */
  constructor(client: EtcdClient, options: PublisherOptions) {
    this.#client = client;
    this.#options = options;
    this.withOutput = options.withOutput;
    this.#done = this.#run();
  }

  update(read: () => readonly PublishedTemplate[]): void {
    this.#read = read;
    this.#resume();
  }

  /** Removes the keys. With `leaveKeys`, they stay for up to {@link LEASE_SECONDS}, because another publisher follows. */
  async close(leaveKeys = false): Promise<void> {
    this.#closed.abort();
    this.#wake();
    await this.#done;
    if (leaveKeys) this.#lease?.close();
    else await this.#lease?.revoke({ timeoutMs: REVOKE_TIMEOUT_MS }).catch(() => {});
  }

  #resume(): void {
    this.#changed = true;
    this.#wake();
  }

  async #run(): Promise<void> {
    const { signal } = this.#closed;
    const backoff = new Backoff(RETRY_MIN_MS, RETRY_MAX_MS);
    for (;;) {
      if (!this.#changed && !signal.aborted) {
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
      }
      await sleep(SETTLE_MS, signal);
      if (signal.aborted) return;
      this.#changed = false;
      try {
        await this.#write(signal);
        backoff.reset();
        this.#warned = false;
        await sleep(PAUSE_MS, signal);
      } catch (error) {
        if (signal.aborted) return;
        this.#changed = true;
        this.#report(error);
        await sleep(backoff.next(), signal);
      }
    }
  }

  async #write(signal: AbortSignal): Promise<void> {
    const { node } = this.#options;
    const read = new Map(this.#read().map((template) => [publishedKey(node, template.resource), template]));
    const failed = [...read].filter(([, { state }]) => state === 'failed');
    const now = new Date().toISOString();
    this.#failedAt = new Map(failed.map(([key]) => [key, this.#failedAt.get(key) ?? now]));
    const wanted = new Map([...read].map(([key, template]) => [key, this.#withBeginning(key, template)]));
    if (wanted.size === 0 && this.#written.size === 0) return;
    const lease = await this.#keptLease(signal);
    for (const [key, template] of wanted) {
      if (isDeepStrictEqual(this.#written.get(key), template)) continue;
      await this.#client.put(key, JSON.stringify(template), { lease: lease.id, signal });
      this.#written.set(key, template);
    }
    for (const key of this.#written.keys()) {
      if (wanted.has(key)) continue;
      await this.#client.delete(key, { signal });
      this.#written.delete(key);
    }
  }

  /** Adds since when a template fails. After a while, attempts with the same output that fail in the same step change nothing. */
  #withBeginning(key: string, template: PublishedTemplate): PublishedTemplate {
    const failedAt = this.#failedAt.get(key);
    const { steadyMs = STEADY_MS } = this.#options;
    if (failedAt === undefined || Date.now() - Date.parse(failedAt) < steadyMs) return { ...template, failedAt };
    const before = this.#written.get(key);
    const isSame =
      before?.failedAt === failedAt && before.renderedAt === template.renderedAt && stepOf(before) === stepOf(template);
    const { error, checkedAt } = isSame ? before : template;
    return { ...template, failedAt, error, checkedAt, nextRetry: undefined };
  }

  async #keptLease(signal: AbortSignal): Promise<KeptLease> {
    if (this.#lease !== undefined && !this.#lease.lost.aborted) return this.#lease;
    this.#written.clear();
    const lease = await this.#client.keepLease(LEASE_SECONDS, { signal });
    lease.lost.addEventListener('abort', () => this.#resume(), { once: true });
    this.#lease = lease;
    return lease;
  }

  /** Warns once. While the store does not answer, the renderer itself says so. */
  #report(error: unknown): void {
    if (error instanceof RosterError && error.code === 'LeaseNotFound') {
      this.#lease?.close();
      this.#lease = undefined;
    }
    const isAway =
      error instanceof RosterError &&
      (error.status === GrpcStatus.UNAVAILABLE || error.status === GrpcStatus.DEADLINE_EXCEEDED);
    const fields = { error: messageOf(error) };
    if (isAway || this.#warned) this.#options.log.debug(fields, 'cannot publish the state of the templates');
    else this.#options.log.warn(fields, 'cannot publish the state of the templates; rendering goes on');
    if (!isAway) this.#warned = true;
  }
}

/** Returns the failed step, such as `check`. */
function stepOf({ error = '' }: PublishedTemplate): string {
  return error.slice(0, error.indexOf(':'));
}
