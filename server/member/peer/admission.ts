/**
 * Admits only members to the peer port. A member is whoever answers at its registered peer URL, so a caller is called
 * back there, and must confirm that the call was its own. It then gets a ticket (tickets.ts), which replaces the
 * callback from then on, and still works if the member moves.
 */
import type { IncomingHttpHeaders } from 'node:http';
import { compareRosterVersions } from '../../../core/membership/roster-versions.ts';
import type { Identity } from '../../config/identity.ts';
import type { Tls } from '../../transport/tls/tls.ts';
import type { PeerAddress } from './address-book.ts';
import { type Admitted, buildCredentialHeaders, parseCredentials } from './handshake.ts';
import type { PeerLimits } from './limits.ts';
import type { Tickets } from './tickets.ts';
import { fetchConfirmation, fetchMembers, fetchVersion, type PeerRequestOptions } from './peer-client.ts';

/** Older members send no credentials, and admit anyone themselves. */
const CREDENTIALS_VERSION = '0.6.0';

export interface PeerAdmissionOptions {
  readonly identity: Identity;
  readonly tickets: Tickets;
  readonly tls: Tls | undefined;
  readonly limits: Pick<PeerLimits, 'callbackTimeoutMs' | 'callbacksMax'>;
  /** The addresses that an operator has set, never those that a caller has announced. */
  readonly members: () => readonly PeerAddress[];
  readonly isRemoved: (id: bigint) => boolean;
}

const succeedsForAny = <T>(items: readonly T[], attempt: (item: T) => Promise<boolean>): Promise<boolean> =>
  Promise.any(items.map(async (item) => (await attempt(item)) || Promise.reject(new Error('no')))).catch(() => false);

export class PeerAdmission {
  readonly #options: PeerAdmissionOptions;
  readonly #closing = new AbortController();
  #callbacks = 0;

  constructor(options: PeerAdmissionOptions) {
    this.#options = options;
  }

  /** The headers with which this member identifies itself to member `to`. */
  buildHeaders(to: bigint): Record<string, string> {
    const { identity, tickets } = this.#options;
    return buildCredentialHeaders({
      from: identity.memberId,
      token: tickets.createToken(to),
      ticket: tickets.find(to),
    });
  }

  /** Answers a callback: whether this member has sent the token to the member that asks. */
  confirms(headers: IncomingHttpHeaders): boolean {
    const { from, token } = parseCredentials(headers);
    return from !== undefined && token !== undefined && this.#options.tickets.isOwnToken(token, from);
  }

  /** Resolves with undefined unless the request comes from a member. Never rejects. */
  async admit(headers: IncomingHttpHeaders): Promise<Admitted | undefined> {
    const { identity, tickets, isRemoved, limits } = this.#options;
    const { from, token, ticket } = parseCredentials(headers);
    if (from !== undefined && (from === identity.memberId || isRemoved(from))) return undefined;
    const known = this.#others.find(({ id }) => id === from);
    const admitMember = (): Admitted => (known ? { handover: tickets.handOver(identity.memberId, known.id) } : {});
    const holders = tickets.verify(ticket);
    if (holders !== undefined && holders.at(-1) === from && !holders.some(isRemoved)) {
      // One member cannot speak for another that this member could ask itself.
      if (holders.length === 1 || known === undefined) return admitMember();
    }
    if (this.#callbacks >= limits.callbacksMax) return undefined;
    this.#callbacks++;
    try {
      if (from === undefined) return (await this.#hasOlderMember()) ? {} : undefined;
      const check = (url: string) => (token === undefined ? this.#isOlder(url) : this.#callBack(url, from, token));
      // A caller without a token may be anyone, so it gets no ticket.
      if (await succeedsForAny(known?.peerUrls ?? [], check)) return token === undefined ? {} : admitMember();
      return (await this.#checkElsewhere(from, known?.peerUrls ?? [], check)) ? {} : undefined;
    } finally {
      this.#callbacks--;
    }
  }

  close(): void {
    this.#closing.abort();
  }

  get #others(): PeerAddress[] {
    return this.#options.members().filter(({ id }) => id !== this.#options.identity.memberId);
  }

  get #request(): PeerRequestOptions {
    return { tls: this.#options.tls, timeoutMs: this.#options.limits.callbackTimeoutMs, signal: this.#closing.signal };
  }

  async #callBack(url: string, id: bigint, token: string): Promise<boolean> {
    const headers = buildCredentialHeaders({ from: this.#options.identity.memberId, token, ticket: undefined });
    return (await fetchConfirmation([url], { ...this.#request, headers })) === id;
  }

  async #isOlder(url: string): Promise<boolean> {
    const { release } = await fetchVersion([url], this.#request);
    return compareRosterVersions(release, CREDENTIALS_VERSION) < 0;
  }

  /** Older members do not name themselves in plain HTTP requests. */
  #hasOlderMember(): Promise<boolean> {
    const urls = this.#others.flatMap(({ peerUrls }) => peerUrls);
    return succeedsForAny(urls, (url) => this.#isOlder(url));
  }

  /** This member may have missed a membership change, so it asks the others where member `id` is registered. */
  #checkElsewhere(id: bigint, tried: readonly string[], check: (url: string) => Promise<boolean>): Promise<boolean> {
    const contacts = this.#others.flatMap((member) => (member.id === id ? [] : member.peerUrls));
    return succeedsForAny(contacts, async (contact) => {
      const { clusterId, members } = await fetchMembers([contact], this.#request);
      const urls = members.find(({ ID }) => ID === id)?.peerURLs.filter((url) => !tried.includes(url)) ?? [];
      return clusterId === this.#options.identity.clusterId && succeedsForAny(urls, check);
    });
  }
}
