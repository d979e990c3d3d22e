/**
 * etcd's simple tokens: sixteen random letters, and the index of the log entry that created the token. Their hashes are
 * replicated, so a token is valid on every member and survives restarts. A token expires when it has not been used on
 * any member for its TTL: each member reports the tokens used on it, and the leader removes expired ones.
 */
import { createHash, randomInt } from 'node:crypto';
import type { StateMachine } from '../../../core/apply/state-machine.ts';
import type { LoginToken } from '../../../core/auth/login-tokens.ts';
import { RosterError } from '../../../core/errors.ts';
import type { Node } from '../../../core/node/node.ts';
import { type ByteString, toByteString } from '../../../core/util/bytes.ts';
import type { KnownUser, Tokens } from './tokens.ts';

/** etcd's default for --auth-token-ttl. */
export const SIMPLE_TOKEN_TTL_SECONDS = 300;
/** Limit on tokens that one log entry renews or removes. */
export const TOKENS_PER_ENTRY_MAX = 1000;
/** Interval at which a member checks its tokens. */
export const TOKEN_TICK_MS = 1000;
/** A member reports the use of a token to the others after this part of its TTL. */
const REPORT_PART = 1 / 4;
/** The leader removes a token this many TTLs after the last report. By then, no member accepts it any more. */
const END_PART = 3 / 2;

const LIMIT_REPORT_MS = 60_000;

const LETTERS = 'abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ';
const SECRET_LETTERS = 16;
const TOKEN = /^([A-Za-z]{16})\.([1-9][0-9]{0,15})$/;

export interface SimpleTokensOptions {
  readonly node: Pick<Node, 'propose' | 'linearizableRead' | 'status'>;
  readonly machine: Pick<StateMachine, 'auth' | 'appliedIndex'>;
  readonly ttlSeconds: number;
  /** Called at most once a minute, when a login is about to end an earlier token. */
  readonly onTokenLimit?: ((user: string) => void) | undefined;
  /** Monotonic. */
  readonly clock: { nowMs(): number };
}

/** What this member knows about a token, by its own clock. */
interface Seen {
  /** The renewal that `reportedMs` belongs to. */
  renewed: number;
  /** When this member received that renewal, or reported the token itself. */
  reportedMs: number;
  /** Last use on this member; 0: not used since then. */
  usedMs: number;
}

export class SimpleTokens implements Tokens {
  readonly #options: SimpleTokensOptions;
  readonly #ttlMs: number;
  readonly #seen = new Map<ByteString, Seen>();
  #timer: NodeJS.Timeout | undefined;
  #ending = false;
  #limitReportedMs = Number.NEGATIVE_INFINITY;

  constructor(options: SimpleTokensOptions) {
    this.#options = options;
    this.#ttlMs = options.ttlSeconds * 1000;
  }

  identify(token: string, done: (identity: KnownUser | undefined) => void, passive = false): void {
    const match = TOKEN.exec(token);
    if (match === null) {
      done(undefined);
      return;
    }
    const hash = hashOf(match[1]!);
    const index = Number(match[2]);
    const known = this.#use(hash, index, passive);
    if (known !== undefined || index <= this.#options.machine.appliedIndex) {
      done(known);
      return;
    }
    // Another member issued the token, and this one may lag behind.
    this.#options.node.linearizableRead(() => done(this.#use(hash, index, passive)));
  }

  issue(user: string, revision: number, done: (token: string | RosterError) => void): void {
    const { machine, clock, onTokenLimit } = this.#options;
    if (machine.auth.tokens.isFull(user) && clock.nowMs() - this.#limitReportedMs >= LIMIT_REPORT_MS) {
      this.#limitReportedMs = clock.nowMs();
      onTokenLimit?.(user);
    }
    let secret = '';
    for (let i = 0; i < SECRET_LETTERS; i++) secret += LETTERS[randomInt(LETTERS.length)]!;
    const auth_login = { user, token_hash: hashOf(secret), auth_revision: revision };
    this.#options.node.propose({ auth_login }, (result) =>
      done(result instanceof RosterError ? result : `${secret}.${result.index}`),
    );
  }

  end(token: string, done: () => void): void {
    const match = TOKEN.exec(token);
    if (match === null) done();
    else this.#options.node.propose({ auth_tokens_end: { hashes: [hashOf(match[1]!)] } }, () => done());
  }

  start(): void {
    this.#timer = setInterval(() => this.tick(), TOKEN_TICK_MS);
    this.#timer.unref();
  }

  close(): void {
    clearInterval(this.#timer);
  }

  /** Reports the tokens used on this member. The leader also removes expired ones. */
  tick(): void {
    const { node, machine, clock } = this.#options;
    const { tokens } = machine.auth;
    this.#forgetGone(tokens.size);
    if (tokens.size === 0) return;
    const now = clock.nowMs();
    const used: ByteString[] = [];
    const over: ByteString[] = [];
    for (const token of tokens.all()) {
      const seen = this.#seenOf(token, now);
      if (seen.usedMs > 0 && now - seen.reportedMs >= this.#ttlMs * REPORT_PART) {
        if (used.length < TOKENS_PER_ENTRY_MAX) used.push(token.hash);
      } else if (now - lastUse(seen) >= this.#ttlMs * END_PART && over.length < TOKENS_PER_ENTRY_MAX) {
        over.push(token.hash);
      }
    }
    if (used.length > 0) this.#report(used, now);
    if (over.length === 0 || this.#ending || !node.status().isLeader) return;
    this.#ending = true;
    node.propose({ auth_tokens_end: { hashes: over } }, () => {
      this.#ending = false;
    });
  }

  /** A lost report does no harm: the next use is reported after another quarter of the TTL. */
  #report(hashes: ByteString[], now: number): void {
    for (const hash of hashes) {
      const seen = this.#seen.get(hash)!;
      seen.reportedMs = now;
      seen.usedMs = 0;
    }
    this.#options.node.propose({ auth_tokens_renew: { hashes } }, () => {});
  }

  #use(hash: ByteString, index: number, passive: boolean): KnownUser | undefined {
    const token = this.#options.machine.auth.tokens.get(hash);
    if (token === undefined || token.index !== index) return undefined;
    const now = this.#options.clock.nowMs();
    const seen = this.#seenOf(token, now);
    if (now - lastUse(seen) >= this.#ttlMs) return undefined;
    if (!passive) seen.usedMs = now;
    return { user: token.user, revision: undefined };
  }

  #seenOf({ hash, renewed }: LoginToken, now: number): Seen {
    let seen = this.#seen.get(hash);
    if (seen === undefined) {
      seen = { renewed, reportedMs: now, usedMs: 0 };
      this.#seen.set(hash, seen);
    } else if (seen.renewed !== renewed) {
      seen.renewed = renewed;
      seen.reportedMs = now;
    }
    return seen;
  }

  #forgetGone(size: number): void {
    if (this.#seen.size <= size) return;
    for (const hash of this.#seen.keys()) {
      if (this.#options.machine.auth.tokens.get(hash) === undefined) this.#seen.delete(hash);
    }
  }
}

function lastUse({ reportedMs, usedMs }: Seen): number {
  return Math.max(reportedMs, usedMs);
}

/** Only the hash of the secret part is replicated, so that log, database and backups contain no usable token. */
function hashOf(secret: string): ByteString {
  return toByteString(createHash('sha256').update(secret).digest());
}
