/**
 * Provides the TXT records that the open orders need, and removes all others.
 *
 *     locate -> save the record -> present -> look up -> (the order is validated) -> cleanup -> delete the record
 *
 * - A record is in the store before the hook creates it, and until the hook has removed it, so any issuer can clean up.
 * - One hook runs at a time, and a name has one value at a time, as with lego. A wildcard and its apex therefore take turns.
 */
import type { Order } from '../../../lib/acme/authority.ts';
import type { TxtRecord } from '../../../lib/acme/dns-challenge.ts';
import { getRecordName, isPathOf, type RecordPath } from '../../../model/certificates/record-keys.ts';
import type { DnsCall, IssuerStep } from './actions.ts';
import type { OpenHost } from './host-state.ts';
import type { Round } from './round.ts';
import type { IssuerTiming } from './timing.ts';
import { TxtState } from './txt-state.ts';

const LEFTOVERS_SHOWN_MAX = 10;

/** A short wait is normal. */
function reportWait(round: Round, { state, order }: OpenHost, cause: TxtState | undefined): void {
  if (cause !== undefined && !round.waitsUntil(order.startedMs + round.timing.patienceMs))
    state.obstacle = { reason: cause.describeWait() };
}

const toPath = (id: string): RecordPath<'challenges'> => `challenges/${id}`;

export class DnsChallenges {
  /** Outlives the store's records, so that a wipe leaves none of this issuer's in the DNS. */
  readonly #states = new Map<string, TxtState>();
  /** The record that this issuer has last tried to save. */
  #claimedId: string | undefined;

  get leftovers(): string[] {
    return [...this.#states.values()].flatMap(({ leftover }) => leftover ?? []).slice(0, LEFTOVERS_SHOWN_MAX);
  }

  /** Call this before {@link prove}. */
  survey(round: Round, open: readonly OpenHost[]): void {
    const { replica, nowMs } = round;
    for (const path of replica.stored.keys()) {
      const id = getRecordName(path);
      const txt = isPathOf(path, 'challenges') && !this.#states.has(id) ? replica.read(path) : undefined;
      if (txt === undefined) continue;
      this.#states.set(id, new TxtState(id, txt, id === this.#claimedId ? 'claimed' : 'inherited', nowMs));
    }
    const needed = new Set(open.map(({ order, isWanted }) => isWanted && !order.isCounted && order.challengeId));
    for (const [id, state] of this.#states) {
      if (round.findRunning(id) !== undefined) continue;
      const isStored = replica.read(toPath(id)) !== undefined;
      if (!isStored || !needed.has(id)) state.retire();
      if (!isStored && (state.stage === 'removed' || state.stage === 'inherited')) this.#states.delete(id);
    }
  }

  /** Returns the next step for an order that has yet to be validated, or the reason why it has failed. */
  prove(round: Round, entry: OpenHost, polled: Order): IssuerStep | string | undefined {
    const { state, order, attempt } = entry;
    const call = { host: state.host, orderId: order.id, order: polled };
    const own = this.#states.get(order.challengeId ?? '');
    if (own === undefined || own.isRetired)
      return attempt.txt === undefined ? { kind: 'locate', ...call } : this.#claim(round, entry, attempt.txt);
    if (own.stage === 'failed') return own.reason;
    if (own.stage === 'claimed' || own.stage === 'inherited') reportWait(round, entry, own);
    if (own.reason !== undefined) state.obstacle = { reason: own.reason };
    if (own.stage !== 'visible' || round.waitsUntil(own.notBeforeMs)) return undefined;
    return { kind: 'validate', ...call, type: 'dns-01' };
  }

  /** Call this after {@link prove}, so that cleanups that keep failing delay no order. */
  advance(round: Round): void {
    const states = [...this.#states.values()];
    for (const state of states) if (!state.isRetired) this.#call(round, state);
    for (const state of states) {
      // The save in progress may be a claim, whose hook must start at once.
      if (!state.isRetired || !round.hasSlot('save')) continue;
      if (state.stage === 'removed')
        round.take({ kind: 'save', changes: [round.replica.prepare(toPath(state.id), undefined)] });
      // A hook may remove all values of a name.
      else if (!states.some((other) => !other.isRetired && other.txt.name === state.txt.name)) this.#call(round, state);
    }
  }

  record({ kind, challengeId }: DnsCall, failure: string | undefined, nowMs: number, timing: IssuerTiming): void {
    this.#states.get(challengeId)?.record(kind, failure, nowMs, timing);
  }

  #call(round: Round, { id, txt, nextCall, notBeforeMs, isLastCleanup: isLast }: TxtState): void {
    if (nextCall !== undefined && !round.waitsUntil(notBeforeMs))
      round.take({ kind: nextCall, challengeId: id, txt, isLast });
  }

  /** Waits until the hook can start at once, because a successor allows it only one timeout. */
  #claim(round: Round, entry: OpenHost, txt: TxtRecord): IssuerStep | undefined {
    const { state, record, order } = entry;
    const { replica, nowMs } = round;
    const isInTheWay = (other: TxtState): boolean =>
      other.stage === 'claimed' ||
      round.findRunning(other.id)?.kind === 'cleanup' ||
      (other.holdsName && other.txt.name === txt.name);
    const blocker = this.#states.values().find(isInTheWay);
    reportWait(round, entry, blocker);
    if (blocker !== undefined || !round.hasSlot('hook') || !round.hasSlot('save')) return undefined;
    const challengeId = `${order.id}-${nowMs}`;
    this.#claimedId = challengeId;
    const changes = [
      replica.prepare(state.recordPath, { ...record, order: { ...order, challengeId } }),
      replica.prepare(toPath(challengeId), txt),
    ];
    return { kind: 'save', host: state.host, changes };
  }
}
