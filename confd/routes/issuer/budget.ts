/** Accounts for orders in token buckets like the CA's own, and shares the tokens between services. */
import { mergeLimitStates } from '../../../model/certificates/limit-state.ts';
import type { LimitState } from '../../../model/certificates/records.ts';
import type { AcmeSettings, Limit, LimitName } from '../certificates/settings.ts';

/** The rest absorbs the delay between spending a token here and at the CA. */
const USABLE_SHARE = 0.96;
/**
 * A service gets a token only while it holds fewer than this many times the tokens that are left. Alone, it can take four
 * fifths, and each further service four fifths of the rest.
 */
const SHARE_FACTOR = 4;

export const isFairShare = (held: number, left: number): boolean => left >= 1 && held < SHARE_FACTOR * left;

/** `calls` pauses every request, and `orders` only new orders. */
export type PauseName = 'calls' | 'orders';

export interface Demand {
  readonly host: string;
  readonly service: string;
}

/** Tokens of a `domain` bucket that open orders are going to spend. */
export interface Commitments {
  readonly total: number;
  readonly ofService: number;
}

export interface Shortage {
  readonly limit: LimitName;
  readonly untilMs: number;
}

/** Without the Public Suffix List, `a.co.uk` and `b.co.uk` share a limit, which errs on the safe side. */
export const findRegisteredDomain = (host: string): string => host.split('.').slice(-2).join('.');

const NO_COMMITMENTS: Commitments = { total: 0, ofService: 0 };

export class Budget {
  readonly #state: LimitState;
  readonly #settings: Pick<AcmeSettings, 'directory' | 'limits'>;
  readonly #nowMs: number;

  constructor(state: LimitState, settings: Pick<AcmeSettings, 'directory' | 'limits'>, nowMs: number) {
    this.#state = state;
    this.#settings = settings;
    this.#nowMs = nowMs;
  }

  /** Returns the limit among `names` that lacks a token for the longest time. */
  findShortage(names: readonly LimitName[], demand: Demand, commitments = NO_COMMITMENTS): Shortage | undefined {
    let worst: Shortage | undefined;
    for (const name of names) {
      const waitMs = this.#measureWait(name, demand, name === 'domain' ? commitments : NO_COMMITMENTS);
      if (waitMs > 0 && this.#nowMs + waitMs > (worst?.untilMs ?? 0))
        worst = { limit: name, untilMs: this.#nowMs + waitMs };
    }
    return worst;
  }

  /** Returns the state after taking one token for each limit. */
  spend(names: readonly LimitName[], demand: Demand): LimitState {
    const entries = names.flatMap((name) => {
      const limit = this.#settings.limits[name];
      if (limit === undefined) return [];
      return this.#listBuckets(name, demand).map((bucket) => {
        const fullAtMs = Math.max(this.#state.fullAtMs[bucket] ?? 0, this.#nowMs) + measureInterval(limit);
        return [bucket, fullAtMs] as const;
      });
    });
    return this.#merge(Object.fromEntries(entries));
  }

  findPauseEnd(name: PauseName): number {
    return this.#state.fullAtMs[this.#formatBucket('pause', name)] ?? 0;
  }

  pause(name: PauseName, untilMs: number): LimitState {
    return this.#merge({ [this.#formatBucket('pause', name)]: untilMs });
  }

  #measureWait(name: LimitName, demand: Demand, commitments: Commitments): number {
    const limit = this.#settings.limits[name];
    if (limit === undefined) return 0;
    const intervalMs = measureInterval(limit);
    const [used = 0, usedByService = 0] = this.#listBuckets(name, demand).map(
      (bucket) => Math.max(0, (this.#state.fullAtMs[bucket] ?? 0) - this.#nowMs) / intervalMs,
    );
    const left = Math.max(1, Math.floor(limit.count * USABLE_SHARE)) - used - commitments.total;
    const held = usedByService + commitments.ofService;
    if (isFairShare(held, left)) return 0;
    // Each interval returns one token to the bucket, and takes one off the service's count.
    return Math.floor(Math.max(1 - left, (held - SHARE_FACTOR * left) / (SHARE_FACTOR + 1)) * intervalMs) + 1;
  }

  /** The CA's bucket, followed by the service's part of it if several hosts share it. */
  #listBuckets(name: LimitName, { host, service }: Demand): string[] {
    if (name === 'host' || name === 'failures') return [this.#formatBucket(name, host)];
    const bucket = this.#formatBucket(name, name === 'domain' ? findRegisteredDomain(host) : '');
    return [bucket, `${bucket} ${service}`];
  }

  #formatBucket(name: string, subject: string): string {
    return `${this.#settings.directory} ${name} ${subject}`;
  }

  #merge(fullAtMs: LimitState['fullAtMs']): LimitState {
    return mergeLimitStates(this.#state, { fullAtMs, horizonMs: this.#nowMs });
  }
}

const measureInterval = ({ count, periodMs }: Limit): number => Math.ceil(periodMs / count);
