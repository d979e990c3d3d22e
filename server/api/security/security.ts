/** Authentication services: tokens, passwords, failed-login throttling, and notifications of user and role changes. */
import type { StateMachine } from '../../../core/apply/state-machine.ts';
import type { Node } from '../../../core/node/node.ts';
import { BCRYPT_COST } from '../../config/bcrypt-cost.ts';
import type { JwtOptions } from './jwt-tokens.ts';
import { JwtTokens } from './jwt-tokens.ts';
import { LoginGate } from './login-gate.ts';
import { type Passwords, WorkerPasswords } from './passwords.ts';
import { SIMPLE_TOKEN_TTL_SECONDS, SimpleTokens, type SimpleTokensOptions } from './simple-tokens.ts';
import type { Tokens } from './tokens.ts';

export interface SecurityOptions extends Pick<SimpleTokensOptions, 'onTokenLimit'> {
  readonly node: Pick<Node, 'propose' | 'linearizableRead' | 'status'>;
  readonly machine: Pick<StateMachine, 'auth' | 'appliedIndex'>;
  /** See --auth-token; default: simple tokens. */
  readonly authToken?: 'simple' | JwtOptions;
  /** See --auth-token-ttl; default: etcd's. */
  readonly tokenTtlSeconds?: number;
  /** See --bcrypt-cost; default: etcd's. */
  readonly bcryptCost?: number;
  /** Overrides the default password hashing thread. */
  readonly passwords?: Passwords;
  /** Called after a failed login, for logging. Never receives the password. */
  readonly onLoginFailed?: (user: string, remote: string) => void;
  /** Must be monotonic. */
  readonly clock?: { nowMs(): number };
}

const monotonicClock = { nowMs: () => performance.now() };

export class Security {
  readonly tokens: Tokens;
  readonly passwords: Passwords;
  readonly gate: LoginGate;
  readonly onLoginFailed: (user: string, remote: string) => void;
  readonly #listeners = new Set<() => void>();

  constructor(options: SecurityOptions) {
    const { node, machine, authToken = 'simple', clock = monotonicClock, onTokenLimit } = options;
    const ttlSeconds = options.tokenTtlSeconds ?? SIMPLE_TOKEN_TTL_SECONDS;
    this.tokens =
      authToken === 'simple'
        ? new SimpleTokens({ node, machine, ttlSeconds, clock, onTokenLimit })
        : new JwtTokens(authToken);
    this.passwords = options.passwords ?? new WorkerPasswords(options.bcryptCost ?? BCRYPT_COST);
    this.gate = new LoginGate(clock);
    this.onLoginFailed = options.onLoginFailed ?? (() => {});
    machine.auth.onChange = () => {
      for (const listener of [...this.#listeners]) listener();
    };
  }

  /** Calls `listener` after every change to users, roles or the auth status. Returns an unsubscribe function. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  start(): void {
    this.tokens.start();
  }

  async close(): Promise<void> {
    this.tokens.close();
    await this.passwords.close();
  }
}
