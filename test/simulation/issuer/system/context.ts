/** What all parts of a run share: its settings, its randomness, and the events that the checks observe. */
import { EventEmitter } from 'node:events';
import type { Prng } from '../../../../core/util/prng.ts';
import type { HookVerb, TxtRecord } from '../../../../lib/acme/dns-challenge.ts';
import type { RecordPath } from '../../../../model/certificates/record-keys.ts';
import type { GroupRecord } from '../../../../model/certificates/records.ts';
import type { Journal } from '../../outages/journal.ts';
import { currentProcess } from '../../outages/platform/scheduler.ts';
import { now } from './time.ts';

export interface Profile {
  readonly lifetimeMs: number;
  /** Like Let's Encrypt, the CA enforces limits and reuses orders. Otherwise, it does neither, and no limits are set. */
  readonly hasLimits: boolean;
  readonly hasRenewalInfo: boolean;
  readonly skipsCheck: boolean;
  /** Whether the hosts in `DNS_DOMAINS` use DNS challenges. */
  readonly hasHook: boolean;
  readonly renderers: number;
}

/** The time for which one renderer runs one issuer. */
export interface Term {
  readonly node: string;
  endMs: number;
  /** Whether the issuer has learned the CA's time. */
  hasConnected: boolean;
}

export interface Request {
  readonly term: Term;
  readonly url: string;
  /** The first segment of the path, such as `new-order`. */
  readonly resource: string;
  readonly host: string | undefined;
}

export interface Events {
  round: [Term];
  /** The issuer has sent a request to the CA. */
  request: [Request];
  retryAfter: [Request, status: number, delayMs: number];
  requestFault: [Request];
  orderAccepted: [Request, host: string];
  limitExceeded: [limit: string, host: string];
  validationFailed: [host: string];
  /** `term` has asked for the validation. */
  dnsValidationFailed: [host: string, term: Term];
  hookStarted: [Term, HookVerb, TxtRecord, durationMs: number];
  hookFailed: [HookVerb, TxtRecord];
  /** The CA has forgotten its orders, or has been replaced. */
  ordersLost: [];
  commitRequested: [];
  committed: [GroupRecord];
  /** The host's certificate has been restored or deleted, which makes any open order obsolete. */
  certificateRepaired: [host: string];
  /** The store has been restored or wiped, or a record has been replayed. */
  rewound: [];
  kept: [node: string, path: RecordPath, record: GroupRecord | undefined];
  replicaLost: [node: string];
  routeRemoved: [host: string];
  /** A fault keeps the issuer from working until this time. */
  disturbed: [untilMs: number];
}

export class Context {
  readonly events = new EventEmitter<Events>();
  readonly profile: Profile;
  readonly #prng: Prng;
  readonly #journal: Journal;
  readonly #process = currentProcess();
  readonly #tally: Map<string, number>;
  #lastId = 0;

  constructor(profile: Profile, prng: Prng, journal: Journal, tally: Map<string, number>) {
    this.profile = profile;
    this.#prng = prng;
    this.#journal = journal;
    this.#tally = tally;
  }

  /** Runs `task` outside the renderers, so that it survives a kill and no renderer catches a violation. */
  schedule(delayMs: number, task: () => void): void {
    this.#process.schedule(Math.ceil(delayMs), task);
  }

  /** Lets a renderer report an event. */
  report<Name extends keyof Events>(name: Name, ...args: Events[Name]): void {
    this.schedule(0, () => (this.events as EventEmitter).emit(name, ...args));
  }

  disturb(durationMs = 0): void {
    this.events.emit('disturbed', now() + durationMs);
  }

  note(actor: string, text: string): void {
    this.#journal.note(actor, text);
  }

  /** Counts for the summary of all seeds. */
  count(name: string, amount = 1): void {
    this.#tally.set(name, (this.#tally.get(name) ?? 0) + amount);
  }

  /** IDs increase with time. */
  createId(): number {
    return ++this.#lastId;
  }

  chance(probability: number): boolean {
    return probability > 0 && this.#prng.float() < probability;
  }

  pick<T>(values: readonly T[]): T {
    return values[this.#prng.int(values.length)]!;
  }

  /** Every order of magnitude is equally likely. */
  between(min: number, max: number): number {
    return Math.round(min * (max / min) ** this.#prng.float());
  }
}
