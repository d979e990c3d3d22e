/**
 * etcd's v3 discovery protocol: the founding members register in another cluster under `/_etcd/registry/<token>` and
 * wait until the configured number have registered. Members that register later are rejected.
 */

import { GrpcStatus, hasCode, isTransient, otherError, type RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { byteStringToUtf8, prefixEnd, utf8ToByteString } from '../../../core/util/bytes.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import * as m from '../../../core/wire/messages.ts';
import { retry } from '../../../lib/async/retry.ts';
import { sleep } from '../../../lib/async/wait.ts';
import { parseInitialCluster } from '../../config/initial-cluster.ts';
import type { Logger } from '../../config/log.ts';
import type { Upstream, UpstreamCall } from '../../transport/upstream/upstream.ts';

/** Interval at which the registry is polled for new members. */
export const REGISTRY_POLL_MS = 1000;

export interface RegistryOptions {
  readonly upstream: Pick<Upstream, 'call'>;
  /** See --discovery-token. */
  readonly token: string;
  /** Empty if no credentials are configured. */
  readonly user: string;
  readonly password: string;
  readonly requestTimeoutMs: number;
  readonly log: Logger;
}

/** A founding member. */
export interface FoundingMember {
  readonly id: bigint;
  /** `name=url,name=url`, as for --initial-cluster. */
  readonly urls: string;
}

interface RegistryState {
  readonly size: number;
  /** In order of registration. */
  readonly founders: readonly { readonly key: string; readonly urls: string }[];
}

const isStaleTokenError = (error: unknown): boolean => hasCode(error, 'InvalidAuthToken', 'AuthOldRevision');

export class DiscoveryRegistry {
  readonly #options: RegistryOptions;
  readonly #prefix: string;
  #authToken: string | undefined;

  constructor(options: RegistryOptions) {
    this.#options = options;
    this.#prefix = `/_etcd/registry/${options.token}`;
  }

  /**
   * Registers a founder, waits until all founders have registered, and returns them in the form of --initial-cluster.
   * Retries while the service is unreachable. Throws a RosterError if the cluster is full, the token is unknown,
   * `signal` is aborted, or the registered founders cannot form a cluster.
   */
  async join(founder: FoundingMember, signal: AbortSignal): Promise<string> {
    const key = `${this.#prefix}/members/${founder.id.toString(16)}`;
    await this.#retry(signal, () => this.#readState(key, signal));
    await this.#retry(signal, () => this.#register(key, founder.urls, signal));
    let loggedCount = -1;
    for (;;) {
      // Another member may have taken the last slot in the meantime.
      const { size, founders } = await this.#retry(signal, () => this.#readState(key, signal));
      if (founders.length >= size) return buildInitialCluster(founders.slice(0, size));
      if (founders.length !== loggedCount) {
        loggedCount = founders.length;
        this.#options.log.info(
          { registered: loggedCount, size },
          'waiting for the other members to register with the discovery service',
        );
      }
      await sleep(REGISTRY_POLL_MS, signal);
    }
  }

  /** Reads the registry. Throws if the cluster has no slot for `key`, whether or not it has already registered. */
  async #readState(key: string, signal: AbortSignal): Promise<RegistryState> {
    const size = parseClusterSize(
      (await this.#range(`${this.#prefix}/_config/size`, '', signal)).kvs[0],
      this.#options.token,
    );
    const prefix = `${this.#prefix}/members/`;
    const { kvs } = await this.#range(prefix, prefixEnd(utf8ToByteString(prefix)), signal);
    const founders = kvs
      .sort((a, b) => a.create_revision - b.create_revision)
      .map((kv) => ({ key: byteStringToUtf8(kv.key), urls: Buffer.from(kv.value).toString().trim() }));
    const position = founders.findIndex((founder) => founder.key === key);
    if (position >= size || (position === -1 && founders.length >= size)) {
      throw discoveryError(`discovery: cluster is full: ${size} members have already registered with this token`);
    }
    return { size, founders };
  }

  async #register(key: string, urls: string, signal: AbortSignal): Promise<void> {
    const request = { ...createDefaultMessage(m.PutRequest), key: utf8ToByteString(key), value: Buffer.from(urls) };
    // Safe to retry, because the position depends on the key's create revision.
    await this.#call(signal, (call) => this.#options.upstream.call(rpcs.put, request, call));
  }

  #range(key: string, rangeEnd: string, signal: AbortSignal): Promise<m.RangeResponse> {
    const request = { ...createDefaultMessage(m.RangeRequest), key: utf8ToByteString(key), range_end: rangeEnd };
    return this.#call(signal, (call) => this.#options.upstream.call(rpcs.range, request, call));
  }

  async #call<T>(signal: AbortSignal, run: (call: UpstreamCall) => Promise<T>): Promise<T> {
    const { user, requestTimeoutMs: timeoutMs } = this.#options;
    if (user === '') return run({ signal, timeoutMs });
    this.#authToken ??= await this.#logIn(signal);
    try {
      return await run({ signal, timeoutMs, metadata: { token: this.#authToken } });
    } catch (error) {
      if (isStaleTokenError(error)) this.#authToken = undefined;
      throw error;
    }
  }

  async #logIn(signal: AbortSignal): Promise<string> {
    const { upstream, user: name, password, requestTimeoutMs: timeoutMs } = this.#options;
    const request = { ...createDefaultMessage(m.AuthenticateRequest), name, password };
    return (await upstream.call(rpcs.authenticate, request, { signal, timeoutMs })).token;
  }

  /** Retries `run` until the service responds. */
  async #retry<T>(signal: AbortSignal, run: () => Promise<T>): Promise<T> {
    try {
      signal.throwIfAborted();
      return await retry(run, {
        signal,
        isRetryable: (error) => isTransient(error) || isStaleTokenError(error),
        onRetry: (error) => this.#options.log.warn({ error }, 'the discovery service is unavailable; retrying'),
      });
    } catch (error) {
      if (!signal.aborted) throw error;
      throw otherError(GrpcStatus.CANCELLED, 'discovery: stopped before all members had registered');
    }
  }
}

function parseClusterSize(kv: m.KeyValue | undefined, token: string): number {
  const key = `/_etcd/registry/${token}/_config/size`;
  if (kv === undefined) {
    throw discoveryError(
      `discovery: size key not found: set ${key} to the initial cluster size in the discovery service`,
    );
  }
  const text = Buffer.from(kv.value).toString();
  const size = /^\+?\d{1,9}$/.test(text) ? Number(text) : 0;
  if (size <= 0)
    throw discoveryError(
      `discovery: size key is bad: ${key} is ${JSON.stringify(text)}, which is not a valid cluster size`,
    );
  return size;
}

/** Rejects duplicate names, because two members with the same name would be merged into one. */
function buildInitialCluster(founders: readonly { readonly urls: string }[]): string {
  const names = new Set<string>();
  for (const { urls } of founders) {
    let memberNames: string[];
    try {
      memberNames = [...parseInitialCluster(urls).keys()];
    } catch (error) {
      throw discoveryError(`discovery: invalid peer URL: a member registered ${urls}: ${(error as Error).message}`);
    }
    for (const name of memberNames) {
      if (names.has(name))
        throw discoveryError(`discovery: two members are named ${name}; give each member a unique --name`);
      names.add(name);
    }
  }
  return founders.map(({ urls }) => urls).join(',');
}

function discoveryError(message: string): RosterError {
  return otherError(GrpcStatus.FAILED_PRECONDITION, message);
}
