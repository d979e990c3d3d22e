/** Authentication services: tokens, passwords, failed-login throttling, and notifications of user and role changes. */

import { hashSecret, isSecret, redactSecrets } from '../../../client/credentials/token-secret.ts';
import type { StateMachine } from '../../../core/apply/state-machine.ts';
import { RosterError, rosterError } from '../../../core/errors.ts';
import type { Node } from '../../../core/node/node.ts';
import { BCRYPT_COST } from '../../config/bcrypt-cost.ts';
import { CredentialMonitor } from './credential-monitor.ts';
import { CredentialUsage } from './credential-usage.ts';
import type { JwtOptions } from './jwt-tokens.ts';
import { JwtTokens } from './jwt-tokens.ts';
import { LoginGate } from './login-gate.ts';
import { type Passwords, WorkerPasswords } from './passwords.ts';
import { RejectedHosts } from './rejected-hosts.ts';
import { SIMPLE_TOKEN_TTL_SECONDS, SimpleTokens, type SimpleTokensOptions } from './simple-tokens.ts';
import { type CallerCredential, type KnownUser, type Tokens, toCallerError } from './tokens.ts';

export interface SecurityOptions extends Pick<SimpleTokensOptions, 'onTokenLimit'> {
  readonly node: Pick<Node, 'propose' | 'linearizableRead' | 'status' | 'hasLiveLeader'>;
  readonly machine: Pick<StateMachine, 'auth' | 'appliedIndex' | 'allMembersSupport'>;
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
const wallClock = { nowMs: () => Date.now() };
/** Bounds how long a stream outlives its credential's expiry. */
const CREDENTIAL_TICK_MS = 250;

export class Security {
  readonly tokens: Tokens;
  readonly credentials: CredentialMonitor;
  readonly usage: CredentialUsage;
  readonly rejectedHosts = new RejectedHosts();
  readonly passwords: Passwords;
  readonly gate: LoginGate;
  readonly onLoginFailed: (user: string, remote: string) => void;
  readonly #listeners = new Set<() => void>();
  readonly #node: SecurityOptions['node'];
  #timer: NodeJS.Timeout | undefined;

  constructor(options: SecurityOptions) {
    const { node, machine, authToken = 'simple', clock = monotonicClock, onTokenLimit } = options;
    const ttlSeconds = options.tokenTtlSeconds ?? SIMPLE_TOKEN_TTL_SECONDS;
    this.tokens =
      authToken === 'simple'
        ? new SimpleTokens({ node, machine, ttlSeconds, clock, onTokenLimit })
        : new JwtTokens(authToken);
    this.passwords = options.passwords ?? new WorkerPasswords(options.bcryptCost ?? BCRYPT_COST);
    this.gate = new LoginGate(clock);
    this.onLoginFailed = (user, remote) => options.onLoginFailed?.(redactSecrets(user), remote);
    this.#node = node;
    this.credentials = new CredentialMonitor(machine.auth, wallClock);
    this.usage = new CredentialUsage({ node, machine, clock, wallClock });
    machine.auth.onChange = () => {
      this.credentials.checkAll();
      for (const listener of [...this.#listeners]) listener();
    };
  }

  /**
   * Identifies the holder of a secret or login token, synchronously whenever possible. Counts as a use unless `passive`
   * is set.
   */
  identify(token: string, done: (caller: KnownUser | RosterError) => void, passive = false): void {
    if (isSecret(token)) {
      this.#identifyCredential({ hash: hashSecret(token), isDerived: false }, done, passive);
      return;
    }
    const onIdentified = (caller: KnownUser | undefined) => {
      if (caller?.credential === undefined) done(caller ?? rosterError('InvalidAuthToken'));
      else this.#identifyCredential(caller.credential, done, passive);
    };
    this.tokens.identify(token, onIdentified, passive);
  }

  #identifyCredential(
    credential: CallerCredential,
    done: (caller: KnownUser | RosterError) => void,
    passive: boolean,
    isConfirmed = false,
  ): void {
    const record = this.credentials.verify(credential.hash);
    if (!(record instanceof RosterError)) {
      if (!passive) this.usage.recordUse(credential.hash);
      done({ user: record.user, revision: undefined, credential });
    } else if (record.code === 'TokenUnknown' && !isConfirmed) {
      // This answer makes a host enroll again, so a lagging member must not give it.
      this.#node.linearizableRead((error) =>
        error === undefined ? this.#identifyCredential(credential, done, passive, true) : done(error),
      );
    } else done(toCallerError(credential, record));
  }

  /** Calls `listener` after every change to users, roles or the auth status. Returns an unsubscribe function. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  start(): void {
    this.tokens.start();
    this.#timer = setInterval(() => {
      this.credentials.checkAll();
      this.usage.tick();
    }, CREDENTIAL_TICK_MS);
    this.#timer.unref();
  }

  async close(): Promise<void> {
    clearInterval(this.#timer);
    this.tokens.close();
    await this.passwords.close();
  }
}
