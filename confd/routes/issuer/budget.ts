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

export const isFairShare = (used: number, left: number): boolean => left >= 1 && used < SHARE_FACTOR * left;

/** `calls` pauses every request, and `orders` only new orders. */
export const PAUSE_NAMES = ['calls', 'orders'] as const;
export type PauseName = (typeof PAUSE_NAMES)[number];

export interface CertificateDemand {
  readonly host: string;
  /** From {@link findRegisteredDomain}. */
  readonly domain: string;
  readonly service: string;
}

interface Shortage {
  readonly limit: LimitName;
  readonly untilMs: number;
}

/** Without the Public Suffix List, `a.co.uk` and `b.co.uk` share a limit, which errs on the safe side. */
export const findRegisteredDomain = (host: string): string => host.split('.').slice(-2).join('.');

/** A wildcard is validated as its apex. */
const toIdentifier = (host: string): string => host.replace(/^\*\./, '');

/** A bucket as of this round. */
interface Bucket {
  readonly key: string;
  readonly intervalMs: number;
  readonly fullAtMs: number;
  /** Includes the claims. */
  used: number;
  /** Each service's part of the bucket. */
  readonly parts: Map<string, Bucket>;
}

export class IssuanceBudget {
  readonly #state: LimitState;
  readonly #settings: Pick<AcmeSettings, 'directory' | 'limits'>;
  readonly #nowMs: number;
  /** By limit and subject. Thousands of hosts may ask for the same few buckets. */
  readonly #buckets = new Map<LimitName, Map<string, Bucket>>();

  constructor(state: LimitState, settings: Pick<AcmeSettings, 'directory' | 'limits'>, nowMs: number) {
    this.#state = state;
    this.#settings = settings;
    this.#nowMs = nowMs;
  }

  /** Returns the first limit among `names` that has no token for the demand. */
  findShortage(names: readonly LimitName[], demand: CertificateDemand): Shortage | undefined {
    for (const name of names) {
      const [bucket, part] = this.#listBuckets(name, demand);
      if (bucket === undefined) continue;
      const left = Math.max(1, Math.floor(this.#settings.limits[name]!.count * USABLE_SHARE)) - bucket.used;
      const used = part?.used ?? 0;
      if (isFairShare(used, left)) continue;
      // Only claims empty a full bucket, and they do not end with time.
      if (bucket.fullAtMs <= this.#nowMs) return { limit: name, untilMs: this.#nowMs + bucket.intervalMs };
      // Each interval returns one token to the bucket, and takes one off the service's count.
      const intervals = Math.max(1 - left, (used - SHARE_FACTOR * left) / (SHARE_FACTOR + 1));
      return { limit: name, untilMs: this.#nowMs + Math.floor(intervals * bucket.intervalMs) + 1 };
    }
    return undefined;
  }

  /** Sets aside one token for each limit, which {@link findShortage} then treats as spent. */
  claim(names: readonly LimitName[], demand: CertificateDemand): void {
    for (const name of names) for (const bucket of this.#listBuckets(name, demand)) bucket.used++;
  }

  /** Returns the state after taking one token for each limit. */
  spend(names: readonly LimitName[], demand: CertificateDemand): LimitState {
    const buckets = names.flatMap((name) => this.#listBuckets(name, demand));
    return this.#merge(
      Object.fromEntries(buckets.map(({ key, fullAtMs, intervalMs }) => [key, fullAtMs + intervalMs])),
    );
  }

  /** Returns the state as of now. */
  refill(): LimitState {
    return this.#merge({});
  }

  findPauseEnd(name: PauseName): number {
    return this.#state.fullAtMs[this.#formatKey('pause', name)] ?? 0;
  }

  pause(name: PauseName, untilMs: number): LimitState {
    return this.#merge({ [this.#formatKey('pause', name)]: untilMs });
  }

  /** The CA's bucket, followed by the service's part of it if several hosts share it. Empty if the limit is not set. */
  #listBuckets(name: LimitName, { host, domain, service }: CertificateDemand): Bucket[] {
    const limit = this.#settings.limits[name];
    if (limit === undefined) return [];
    const subject = name === 'orders' ? '' : name === 'domain' ? domain : name === 'host' ? host : toIdentifier(host);
    const buckets = getOrCreate(this.#buckets, name, () => new Map<string, Bucket>());
    const bucket = getOrCreate(buckets, subject, () => this.#readBucket(this.#formatKey(name, subject), limit));
    if (name === 'host' || name === 'failures') return [bucket];
    return [bucket, getOrCreate(bucket.parts, service, () => this.#readBucket(`${bucket.key} ${service}`, limit))];
  }

  #readBucket(key: string, { count, periodMs }: Limit): Bucket {
    const intervalMs = Math.ceil(periodMs / count);
    const fullAtMs = Math.max(this.#state.fullAtMs[key] ?? 0, this.#nowMs);
    return { key, intervalMs, fullAtMs, used: (fullAtMs - this.#nowMs) / intervalMs, parts: new Map() };
  }

  #formatKey(name: string, subject: string): string {
    return `${this.#settings.directory} ${name} ${subject}`;
  }

  #merge(fullAtMs: LimitState['fullAtMs']): LimitState {
    return mergeLimitStates(this.#state, { fullAtMs, horizonMs: this.#nowMs });
  }
}

function getOrCreate<Key, Value>(map: Map<Key, Value>, key: Key, create: () => Value): Value {
  const known = map.get(key);
  if (known !== undefined) return known;
  const value = create();
  map.set(key, value);
  return value;
}
