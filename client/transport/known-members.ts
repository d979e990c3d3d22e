/** The member URLs that a program has learned, which outlast the endpoints that it was configured with. */
import { createHash } from 'node:crypto';
import { mkdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import type { MemberListResponse } from '../../core/wire/messages.ts';
import { readFileOrEmpty } from '../../lib/files/read-file.ts';
import { replaceFile } from '../../lib/files/replace-file.ts';
import { type Logger, silentLogger, toErrorMessage } from '../../lib/log/log.ts';
import { type Address, parseEndpoint } from './address.ts';
import { isMemberAddress, selectMemberUrls } from './member-urls.ts';

/** For 1,000 hosts, this is 67 reads per second that need no quorum. */
const REFRESH_INTERVAL_MS = 15_000;

export interface MemberUrls {
  readonly clusterId: bigint;
  readonly urls: readonly string[];
}

const NONE: MemberUrls = { clusterId: 0n, urls: [] };

export interface KnownMembersOptions {
  /** The configured endpoints. */
  readonly endpoints: readonly string[];
  /** If set, endpoints without a scheme use TLS. */
  readonly tls?: object | undefined;
  /** Without it, the URLs are forgotten when the process exits. */
  readonly stateDir?: string | undefined;
  readonly log?: Logger;
  readonly refreshIntervalMs?: number;
}

export class KnownMembers {
  readonly log: Logger;
  readonly refreshIntervalMs: number;
  readonly #configured: readonly Address[];
  readonly #path: string | undefined;
  #current: MemberUrls;
  #saved: MemberUrls;
  #hasSaveFailed = false;

  /** Throws a RosterError if an endpoint is invalid. */
  constructor({ endpoints, tls, stateDir, log, refreshIntervalMs }: KnownMembersOptions) {
    this.log = log ?? silentLogger;
    this.refreshIntervalMs = refreshIntervalMs ?? REFRESH_INTERVAL_MS;
    this.#configured = endpoints.map((name) => parseEndpoint(name, tls !== undefined));
    this.#path = stateDir === undefined ? undefined : join(stateDir, formatFileName(this.#configured));
    this.#current = this.#path === undefined ? NONE : this.#load(this.#path);
    this.#saved = this.#current;
  }

  /** The same object until the cluster or its URLs change. */
  get current(): MemberUrls {
    return this.#current;
  }

  /** Whether `url` is also a configured endpoint. */
  isConfigured(url: string): boolean {
    const { target, secure } = parseEndpoint(url, false);
    return this.#configured.some((address) => address.target === target && address.secure === secure);
  }

  /**
   * Returns the URLs that `response`, received from `source`, stands for. A cluster is learned only from one of its
   * members, because bypassing a proxy would also bypass its namespace and its credentials.
   */
  async interpret({ header, members }: MemberListResponse, source: Address): Promise<MemberUrls> {
    const clusterId = header?.cluster_id ?? 0n;
    const urls = selectMemberUrls(members, this.#configured);
    const isDirect =
      clusterId !== 0n && (clusterId === this.#current.clusterId || (await isMemberAddress(source, urls)));
    const found = isDirect ? { clusterId, urls } : NONE;
    return isDeepStrictEqual(found, this.#current) ? this.#current : found;
  }

  replace(members: MemberUrls): void {
    if (members === this.#current) return;
    this.#current = members;
    this.log.debug({ urls: members.urls }, 'learned the cluster members');
  }

  /** Writes the file if it is out of date. Never rejects. */
  async save(): Promise<void> {
    const members = this.#current;
    if (this.#path === undefined || members === this.#saved) return;
    // Until the members differ from the configured endpoints, a restart loses nothing.
    if (this.#saved === NONE && members.urls.every((url) => this.isConfigured(url))) return;
    const text = `${JSON.stringify({ clusterId: members.clusterId.toString(16), urls: members.urls })}\n`;
    try {
      await mkdir(dirname(this.#path), { recursive: true, mode: 0o700 });
      await replaceFile(this.#path, text);
      this.#saved = members;
      this.#hasSaveFailed = false;
    } catch (error) {
      if (this.#hasSaveFailed) return;
      this.#hasSaveFailed = true;
      this.log.warn(
        { reason: toErrorMessage(error) },
        'cannot save the cluster members, so a restart will use only the configured endpoints; check --state-dir',
      );
    }
  }

  #load(path: string): MemberUrls {
    const text = readFileOrEmpty(path);
    if (text === '') return NONE;
    try {
      const { clusterId, urls } = JSON.parse(text) as { clusterId: string; urls: string[] };
      const members = [{ clientURLs: urls, isLearner: false }];
      return { clusterId: BigInt(`0x${clusterId}`), urls: selectMemberUrls(members, this.#configured) };
    } catch {
      this.log.warn({ path }, 'cannot read the saved cluster members; using only the configured endpoints');
      return NONE;
    }
  }
}

/**
 * Each list of endpoints has its own file, so a program that is pointed at another cluster never returns to the old
 * one. There is no extension, because the agent reads the `.json` files in its state directory as registrations.
 */
function formatFileName(configured: readonly Address[]): string {
  const targets = configured.map(({ target }) => target).sort();
  return `members-${createHash('sha256').update(targets.join()).digest('hex').slice(0, 16)}`;
}
