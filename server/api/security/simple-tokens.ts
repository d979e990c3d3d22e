/**
 * etcd's simple tokens: 16 random letters plus the index of the log entry that created the token. Token hashes are
 * replicated, so a token is valid on every member and survives restarts. A token expires once no member has seen it
 * used for its TTL: each member reports the tokens it sees, and the leader removes expired tokens.
 */
import { randomInt } from 'node:crypto';
import { hashSecret } from '../../../client/credentials/token-secret.ts';
import type { StateMachine } from '../../../core/apply/state-machine.ts';
import type { LoginToken } from '../../../core/auth/login-tokens.ts';
import { RosterError } from '../../../core/errors.ts';
import type { Node } from '../../../core/node/node.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import type { KnownUser, Tokens } from './tokens.ts';

/** etcd's default for --auth-token-ttl. */
export const SIMPLE_TOKEN_TTL_SECONDS = 300;
/** Maximum number of tokens renewed or removed by one log entry. */
export const TOKENS_PER_ENTRY_MAX = 1000;
/** Interval at which a member checks its tokens. */
export const TOKEN_TICK_MS = 1000;
/** A member reports a token's use to the cluster after this fraction of the TTL. */
const REPORT_TTL_FRACTION = 1 / 4;
/** The leader removes a token this many TTLs after the last report, by which time no member accepts it. */
const REMOVAL_TTL_FACTOR = 3 / 2;

const LIMIT_REPORT_MS = 60_000;

const LETTERS = 'abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ';
const SECRET_LETTERS = 16;
const TOKEN_PATTERN = /^([A-Za-z]{16})\.([1-9][0-9]{0,15})$/;

export interface SimpleTokensOptions {
  readonly node: Pick<Node, 'propose' | 'linearizableRead' | 'status'>;
  readonly machine: Pick<StateMachine, 'auth' | 'appliedIndex'>;
  readonly ttlSeconds: number;
  /** Called at most once a minute, when a login is about to evict an older token. */
  readonly onTokenLimit?: ((user: string) => void) | undefined;
  /** Must be monotonic. */
  readonly clock: { nowMs(): number };
}

/** This member's usage record for a token, timed by its local clock. */
interface TokenUsage {
  /** The renewal that `reportedMs` belongs to. */
  renewed: number;
  /** When this member received that renewal, or reported the token itself. */
  reportedAtMs: number;
  /**
   * Time of the last use on this member, or 0 if the token has not been used here since this member last reported it.
   */
  lastUsedAtMs: number;
}

export class SimpleTokens implements Tokens {
  readonly #options: SimpleTokensOptions;
  readonly #ttlMs: number;
  readonly #usage = new Map<ByteString, TokenUsage>();
  #timer: NodeJS.Timeout | undefined;
  #removalPending = false;
  #limitReportedMs = Number.NEGATIVE_INFINITY;

  constructor(options: SimpleTokensOptions) {
    this.#options = options;
    this.#ttlMs = options.ttlSeconds * 1000;
  }

  identify(token: string, done: (identity: KnownUser | undefined) => void, passive = false): void {
    const match = TOKEN_PATTERN.exec(token);
    if (match === null) {
      done(undefined);
      return;
    }
    const hash = hashSecret(match[1]!);
    const index = Number(match[2]);
    const known = this.#useToken(hash, index, passive);
    if (known !== undefined || index <= this.#options.machine.appliedIndex) {
      done(known);
      return;
    }
    // Another member issued the token, and this one may lag behind.
    this.#options.node.linearizableRead(() => done(this.#useToken(hash, index, passive)));
  }

  issue(user: string, revision: number, done: (token: string | RosterError) => void, credential?: ByteString): void {
    const { machine, clock, onTokenLimit } = this.#options;
    if (machine.auth.tokens.isFull(user) && clock.nowMs() - this.#limitReportedMs >= LIMIT_REPORT_MS) {
      this.#limitReportedMs = clock.nowMs();
      onTokenLimit?.(user);
    }
    let secret = '';
    for (let i = 0; i < SECRET_LETTERS; i++) secret += LETTERS[randomInt(LETTERS.length)]!;
    const auth_login = {
      user,
      token_hash: hashSecret(secret),
      auth_revision: revision,
      ...(credential !== undefined && { credential }),
    };
    this.#options.node.propose({ auth_login }, (result) =>
      done(result instanceof RosterError ? result : `${secret}.${result.index}`),
    );
  }

  end(token: string, done: () => void): void {
    const match = TOKEN_PATTERN.exec(token);
    if (match === null) done();
    else this.#options.node.propose({ auth_tokens_end: { hashes: [hashSecret(match[1]!)] } }, () => done());
  }

  start(): void {
    this.#timer = setInterval(() => this.tick(), TOKEN_TICK_MS);
    this.#timer.unref();
  }

  close(): void {
    clearInterval(this.#timer);
  }

  /** Reports the tokens used on this member. The leader also removes expired tokens. */
  tick(): void {
    const { node, machine, clock } = this.#options;
    const { tokens } = machine.auth;
    this.#pruneUsage(tokens.size);
    if (tokens.size === 0) return;
    const now = clock.nowMs();
    const used: ByteString[] = [];
    const expired: ByteString[] = [];
    for (const token of tokens.all()) {
      const usage = this.#trackUsage(token, now);
      if (usage.lastUsedAtMs > 0 && now - usage.reportedAtMs >= this.#ttlMs * REPORT_TTL_FRACTION) {
        if (used.length < TOKENS_PER_ENTRY_MAX) used.push(token.hash);
      } else if (
        now - computeLastUseMs(usage) >= this.#ttlMs * REMOVAL_TTL_FACTOR &&
        expired.length < TOKENS_PER_ENTRY_MAX
      ) {
        expired.push(token.hash);
      }
    }
    if (used.length > 0) this.#reportUsage(used, now);
    if (expired.length === 0 || this.#removalPending || !node.status().isLeader) return;
    this.#removalPending = true;
    node.propose({ auth_tokens_end: { hashes: expired } }, () => {
      this.#removalPending = false;
    });
  }

  /** A lost report is harmless, because the next use is reported after another quarter of the TTL. */
  #reportUsage(hashes: ByteString[], now: number): void {
    for (const hash of hashes) {
      const usage = this.#usage.get(hash)!;
      usage.reportedAtMs = now;
      usage.lastUsedAtMs = 0;
    }
    this.#options.node.propose({ auth_tokens_renew: { hashes } }, () => {});
  }

  #useToken(hash: ByteString, index: number, passive: boolean): KnownUser | undefined {
    const token = this.#options.machine.auth.tokens.get(hash);
    if (token === undefined || token.index !== index) return undefined;
    const now = this.#options.clock.nowMs();
    const usage = this.#trackUsage(token, now);
    if (now - computeLastUseMs(usage) >= this.#ttlMs) return undefined;
    if (!passive) usage.lastUsedAtMs = now;
    const { user, credential } = token;
    if (credential === undefined) return { user, revision: undefined };
    return { user, revision: undefined, credential: { hash: credential, isDerived: true } };
  }

  #trackUsage({ hash, renewed }: LoginToken, now: number): TokenUsage {
    let usage = this.#usage.get(hash);
    if (usage === undefined) {
      usage = { renewed, reportedAtMs: now, lastUsedAtMs: 0 };
      this.#usage.set(hash, usage);
    } else if (usage.renewed !== renewed) {
      usage.renewed = renewed;
      usage.reportedAtMs = now;
    }
    return usage;
  }

  #pruneUsage(size: number): void {
    if (this.#usage.size <= size) return;
    for (const hash of this.#usage.keys()) {
      if (this.#options.machine.auth.tokens.get(hash) === undefined) this.#usage.delete(hash);
    }
  }
}

function computeLastUseMs({ reportedAtMs, lastUsedAtMs }: TokenUsage): number {
  return Math.max(reportedAtMs, lastUsedAtMs);
}
