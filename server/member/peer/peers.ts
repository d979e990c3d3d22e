/**
 * This member's peer transport: accepts connections from other members, dials them, and tracks membership changes.
 * Message contents are handled by the node.
 */
import { join } from 'node:path';
import type { StateMachine } from '../../../core/apply/state-machine.ts';
import { RosterError } from '../../../core/errors.ts';
import type { SendUrgency, Transport } from '../../../core/node/deps.ts';
import type { Node } from '../../../core/node/node.ts';
import type { PeerMessage } from '../../../core/node/peer-message.ts';
import type { Identity } from '../../config/identity.ts';
import type { Logger } from '../../config/log.ts';
import { DEFAULT_PEER_URL, type ServeFlags } from '../../config/serve-flags.ts';
import type { Tls } from '../../transport/tls/tls.ts';
import { AddressBook, type PeerAddress } from './address-book.ts';
import { PeerAdmission } from './admission.ts';
import { PEER_DEFAULTS } from './limits.ts';
import { TICKETS_FILE, Tickets } from './tickets.ts';
import type { KeysHash, MemberStatus, PeerHandlers } from './peer-app.ts';
import { fetchHash, fetchStatus, fetchVersion, type PeerRequestOptions } from './peer-client.ts';
import type { MemberVersion } from './peer-schemas.ts';
import { findRelocatedPeers } from './relocation.ts';
import { PeerServer } from './server.ts';
import { PeerTransport, type SentCounters } from './transport.ts';

export interface PeersOptions extends Omit<PeerHandlers, 'admission'> {
  /** The data directory, or undefined if the member keeps its data in memory. */
  readonly directory: string | undefined;
  readonly flags: ServeFlags;
  /** For https:// URLs. */
  readonly tls: Tls | undefined;
  readonly identity: Identity;
  readonly machine: Pick<StateMachine, 'membership' | 'confState'>;
  readonly node: Pick<Node, 'step' | 'reportUnreachable' | 'hasLiveLeader'>;
  readonly log: Logger;
  /** Wraps `deliver`, which passes one frame's messages to the node. */
  readonly wrapFrameDelivery: (deliver: () => void) => void;
  /** Called when the other members report that this one has been removed. */
  readonly onRemoved: () => void;
  /** Called when the other members report that this member's data does not belong to their cluster. */
  readonly onForeign: () => void;
}

export class Peers implements Transport {
  readonly #options: PeersOptions;
  readonly #tls: Tls | undefined;
  readonly #transport: PeerTransport;
  readonly #server: PeerServer;
  readonly #tickets: Tickets;
  readonly #admission: PeerAdmission;
  readonly #addresses: AddressBook;
  readonly #relocatedPeers: ReadonlyMap<string, readonly string[]>;
  readonly #ticker: NodeJS.Timeout;

  constructor(options: PeersOptions) {
    const { directory, identity, machine, node, log, members, version, health, hashKv, status } = options;
    this.#options = options;
    this.#tls = options.tls;
    this.#addresses = new AddressBook(identity.memberId, PEER_DEFAULTS.strangersMax);
    this.#relocatedPeers = findRelocatedPeers(machine.membership.member(identity.memberId), options.flags);
    this.#tickets = new Tickets(directory === undefined ? undefined : join(directory, TICKETS_FILE), log);
    const admission = new PeerAdmission({
      identity,
      tickets: this.#tickets,
      tls: this.#tls,
      limits: PEER_DEFAULTS,
      members: () => this.#configuredAddresses,
      isRemoved: (id) => machine.membership.isRemoved(id),
    });
    this.#admission = admission;
    this.#transport = new PeerTransport({
      identity,
      tls: this.#tls,
      log,
      getHandshakeInfo: (to) => ({
        peerUrls: this.#ownUrls,
        origin: this.#origin,
        credentials: admission.buildHeaders(to),
      }),
      onHandover: (from, handover) => this.#tickets.receive(from, handover),
      hasLiveLeader: () => node.hasLiveLeader,
      onForeign: () => options.onForeign(),
      onUnreachable: (id) => node.reportUnreachable(id),
      onRemoved: () => options.onRemoved(),
    });
    this.#server = new PeerServer({
      identity,
      tls: this.#tls,
      log,
      onMessages: (messages) =>
        options.wrapFrameDelivery(() => {
          for (const message of messages) node.step(message);
        }),
      origin: () => this.#origin,
      hasLiveLeader: () => node.hasLiveLeader,
      onAddress: (id, urls) => {
        if (this.#addresses.recordAnnouncement(id, urls, performance.now())) this.#connect();
      },
      onConnect: (id) => this.#transport.retryNow(id),
      admission,
      members,
      version,
      health,
      ...(hashKv === undefined ? {} : { hashKv }),
      ...(status === undefined ? {} : { status }),
    });
    machine.membership.onChange = () => this.#syncMembership();
    this.#syncMembership();
    this.#ticker = setInterval(() => {
      if (this.#addresses.expire(performance.now())) this.#connect();
    }, PEER_DEFAULTS.pingIntervalMs);
  }

  /**
   * Starts accepting connections. Rejects with a RosterError if any URL cannot be bound, except in a single-member
   * cluster on the default URL, which needs no peer connections.
   */
  async listen(): Promise<void> {
    const { flags, machine, log } = this.#options;
    const urls = flags['listen-peer-urls'];
    try {
      await this.#server.listen(urls);
    } catch (error) {
      const optional = machine.membership.members.length === 1 && urls.join() === DEFAULT_PEER_URL;
      if (!optional || !(error instanceof RosterError)) throw error;
      log.warn(`${error.message}; to add members later, restart this member with a different --listen-peer-urls`);
    }
  }

  get urls(): readonly string[] {
    return this.#server.urls;
  }

  send(messages: readonly PeerMessage[], pace?: SendUrgency): void {
    this.#transport.send(messages, pace);
  }

  /** Whether member `id` is currently reachable. */
  isReachable(id: bigint): boolean {
    return this.#transport.activeSince(id) !== undefined;
  }

  /** Returns the URL of the open connection to member `id`, if any. */
  findConnectedUrl(id: bigint): string | undefined {
    return this.#transport.findConnectedUrl(id);
  }

  /** Returns the versions of the member at `peerUrl`. */
  version(peerUrl: string, timeoutMs: number): Promise<MemberVersion> {
    return fetchVersion([peerUrl], { tls: this.#tls, timeoutMs });
  }

  /** Returns the hash of the keys at `revision` from the member at `peerUrl`. */
  hash(peerUrl: string, revision: number, timeoutMs: number): Promise<KeysHash> {
    return fetchHash([peerUrl], revision, this.#asMember([peerUrl], timeoutMs));
  }

  /** Returns the status of the member at `peerUrls`. */
  status(peerUrls: readonly string[], timeoutMs: number): Promise<MemberStatus> {
    return fetchStatus(peerUrls, this.#asMember(peerUrls, timeoutMs));
  }

  sent(): ReadonlyMap<bigint, SentCounters> {
    return this.#transport.counters();
  }

  received(): ReturnType<PeerServer['counters']> {
    return this.#server.counters();
  }

  async close(): Promise<void> {
    clearInterval(this.#ticker);
    this.#admission.close();
    await Promise.all([this.#transport.close(), this.#server.close()]);
  }

  #asMember(peerUrls: readonly string[], timeoutMs: number): PeerRequestOptions {
    const to = this.#configuredAddresses.find((member) => member.peerUrls.some((url) => peerUrls.includes(url)));
    return { tls: this.#tls, timeoutMs, headers: to ? this.#admission.buildHeaders(to.id) : {} };
  }

  get #configuredAddresses(): PeerAddress[] {
    return this.#options.machine.membership.members.map(({ ID, name, peerURLs }) => ({
      id: ID,
      peerUrls: [...peerURLs, ...(this.#relocatedPeers.get(name) ?? [])],
    }));
  }

  #syncMembership(): void {
    const { members, removed } = this.#options.machine.membership;
    this.#tickets.forget(removed);
    this.#addresses.setMembers(this.#configuredAddresses, removed);
    this.#connect();
    this.#server.setMembers(
      members.map(({ ID }) => ID),
      removed,
    );
  }

  #connect(): void {
    this.#transport.setMembers(this.#addresses.addresses);
  }

  /** A joining member has no state until the leader sends it. */
  get #origin(): string | undefined {
    const { confState, membership } = this.#options.machine;
    return confState.voters.length === 0 ? undefined : membership.origin;
  }

  /**
   * This member's URLs from both the membership and the flag. If `member update` moved this member while it was
   * stopped, its copy of the membership does not have the new URLs yet.
   */
  get #ownUrls(): readonly string[] {
    const { flags, identity, machine } = this.#options;
    const registered = machine.membership.member(identity.memberId)?.peerURLs ?? [];
    const configured = flags['initial-advertise-peer-urls'].filter((url) => url !== DEFAULT_PEER_URL);
    return [...new Set([...registered, ...configured])];
  }
}
