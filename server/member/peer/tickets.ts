/**
 * The credentials with which members recognize each other. Each member has a secret that never leaves its data
 * directory, and derives a ticket from it for every other member. As with macaroons, the holder of a ticket can
 * delegate it by appending an ID, which lets a new member reach one that was down when it joined. A ticket names all of
 * its holders, so it ends with the removal of any of them, and nothing needs to be rotated.
 */
import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { replaceFileSync } from '../../../lib/files/replace-file.ts';
import { isObject, isString, parseObjectOrEmpty } from '../../../model/json.ts';
import type { Logger } from '../../config/log.ts';
import { formatHexId, parseHexId } from './handshake.ts';

/** Relative to the data directory. */
export const TICKETS_FILE = 'member/peer-tickets.json';
/** Keeps the handover well within the size limit for response headers. */
const HANDOVER_TICKETS_MAX = 32;
/** The IDs of up to 16 holders, and a MAC. */
const TICKET = /^((?:[0-9a-f]{1,16}\.){1,16})([\w-]{43})$/;

interface Ticket {
  /** Starts with the member that it was issued to, and ends with the member that may present it. */
  readonly holders: readonly bigint[];
  readonly mac: string;
}

const sign = (key: string, text: string): string => createHmac('sha256', key).update(text).digest('base64url');

const delegate = ({ holders, mac }: Ticket, to: bigint): Ticket => ({
  holders: [...holders, to],
  mac: sign(mac, formatHexId(to)),
});

const formatTicket = ({ holders, mac }: Ticket): string => [...holders.map(formatHexId), mac].join('.');

function parseTicket(text: string | undefined): Ticket | undefined {
  const [, holders, mac] = TICKET.exec(text ?? '') ?? [];
  if (holders === undefined || mac === undefined) return undefined;
  const ids = holders.slice(0, -1).split('.');
  return { holders: ids.map((id) => parseHexId(id)!), mac };
}

function isEqual(actual: string, expected: string): boolean {
  const [a, b] = [Buffer.from(actual), Buffer.from(expected)];
  return a.length === b.length && timingSafeEqual(a, b);
}

export class Tickets {
  readonly #path: string | undefined;
  readonly #log: Pick<Logger, 'warn'>;
  readonly #secret: string;
  /** Keyed by the member that accepts the ticket. */
  readonly #held = new Map<bigint, Ticket>();
  #saved: string;

  /** Without a readable file at `path`, starts afresh: the other members then confirm this one at its address. */
  constructor(path: string | undefined, log: Pick<Logger, 'warn'>) {
    this.#path = path;
    this.#log = log;
    this.#saved = this.#read();
    const { secret, tickets } = parseObjectOrEmpty(this.#saved);
    this.#secret = isString(secret) && secret !== '' ? secret : randomBytes(32).toString('base64url');
    if (isObject(tickets)) this.#keep(Object.entries(tickets));
  }

  /** The token that this member sends to `to`. Only this member can check it, with {@link isOwnToken}. */
  createToken(to: bigint): string {
    return sign(this.#secret, `token for ${formatHexId(to)}`);
  }

  isOwnToken(token: string, to: bigint): boolean {
    return isEqual(token, this.createToken(to));
  }

  /** The ticket that this member presents to `to`. */
  find(to: bigint): string | undefined {
    const ticket = this.#held.get(to);
    return ticket && formatTicket(ticket);
  }

  /** Returns the holders of a ticket that this member has issued, or undefined for any other text. */
  verify(text: string | undefined): readonly bigint[] | undefined {
    const ticket = parseTicket(text);
    return ticket && isEqual(ticket.mac, ticket.holders.reduce(delegate, this.#root).mac) ? ticket.holders : undefined;
  }

  /** Returns the tickets for a confirmed member: one from `self`, and a delegation of each that this member holds. */
  handOver(self: bigint, to: bigint): string {
    this.#save();
    return [[self, this.#root] as const, ...this.#held]
      .filter(([issuer]) => issuer !== to)
      .slice(0, HANDOVER_TICKETS_MAX)
      .map(([issuer, ticket]) => `${formatHexId(issuer)}=${formatTicket(delegate(ticket, to))}`)
      .join();
  }

  /** Keeps the tickets that member `from` has handed over. */
  receive(from: bigint, handover: string): void {
    const entries = handover.split(',', HANDOVER_TICKETS_MAX).map((entry) => entry.split('='));
    this.#keep(entries, from);
    this.#save();
  }

  /** Drops the tickets that these members have issued. */
  forget(issuers: Iterable<bigint>): void {
    for (const id of issuers) this.#held.delete(id);
  }

  get #root(): Ticket {
    return { holders: [], mac: this.#secret };
  }

  /** The issuer's own word always counts. Otherwise, a ticket with fewer holders outlasts more removals. */
  #keep(entries: readonly (readonly unknown[])[], from?: bigint): void {
    for (const [id, text] of entries) {
      const [issuer, ticket] = [parseHexId(String(id)), parseTicket(String(text))];
      if (issuer === undefined || ticket === undefined) continue;
      const holders = this.#held.get(issuer)?.holders.length ?? Number.POSITIVE_INFINITY;
      if (issuer === from || ticket.holders.length < holders) this.#held.set(issuer, ticket);
    }
  }

  #read(): string {
    try {
      return this.#path === undefined ? '' : readFileSync(this.#path, 'utf8');
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') this.#log.warn({ error }, 'cannot read the peer tickets');
      return '';
    }
  }

  /** Writes only after a change, which happens when two members first meet. */
  #save(): void {
    const tickets = Object.fromEntries([...this.#held].map(([id, ticket]) => [formatHexId(id), formatTicket(ticket)]));
    const text = `${JSON.stringify({ secret: this.#secret, tickets })}\n`;
    if (this.#path === undefined || text === this.#saved) return;
    try {
      replaceFileSync(this.#path, text, 0o600);
      this.#saved = text;
    } catch (error) {
      this.#log.warn({ error }, 'cannot save the peer tickets; will retry on the next peer connection');
    }
  }
}
