/**
 * Records client requests and responses, and checks them in two ways: against the watch events of every revision, and
 * per key with a linearizability search that does not rely on revisions.
 */
import { isLinearizable, type Step } from '../../simulation/cluster/linearizability.ts';
import type { Timeline } from './timeline.ts';

export type Request =
  | { readonly kind: 'read' /** Served without asking the leader, so it may be stale. */; readonly local: boolean }
  /** Each `value` is unique across all write requests. */
  | { readonly kind: 'put'; readonly value: string }
  | { readonly kind: 'cas'; readonly expected: string | undefined; readonly value: string }
  /** The same transaction writes `value` to a marker key, which identifies the revision of the delete. */
  | { readonly kind: 'delete'; readonly value: string };

export interface Reply {
  /** The revision in the response header. */
  readonly revision: number;
  /** The value returned by a read or by a failed `cas`. */
  readonly observedValue?: string | undefined;
  /** For `cas`, whether it wrote; for `delete`, whether the key existed. */
  readonly succeeded?: boolean;
}

export interface Operation {
  readonly key: string;
  readonly request: Request;
  /** A logical timestamp that counts calls and returns, not wall-clock time. */
  readonly calledAt: number;
  /** The highest revision that any client had seen before the call. */
  readonly minRevision: number;
  returnedAt: number;
  /** Undefined while the outcome is unknown: the operation may take effect at any time after the call. */
  reply: Reply | undefined;
}

export interface CheckResult {
  readonly problems: string[];
  /** Number of keys checked for linearizability. */
  readonly keys: number;
  /** Number of keys for which the linearizability search gave up. */
  readonly undecided: number;
}

export class History {
  readonly operations: Operation[] = [];
  #now = 0;
  #minRevision = 0;

  call(key: string, request: Request): Operation {
    const calledAt = ++this.#now;
    const operation: Operation = {
      key,
      request,
      calledAt,
      minRevision: this.#minRevision,
      returnedAt: Number.POSITIVE_INFINITY,
      reply: undefined,
    };
    this.operations.push(operation);
    return operation;
  }

  recordReturn(operation: Operation, reply: Reply): void {
    operation.returnedAt = ++this.#now;
    operation.reply = reply;
    this.observe(reply.revision);
  }

  /** Records that a client has seen `revision`. Later requests must not be served at an older revision. */
  observe(revision: number): void {
    this.#minRevision = Math.max(this.#minRevision, revision);
  }

  /**
   * Checks the history against `timeline`, which must be complete. `shouldSearch` selects the keys to check for
   * linearizability.
   */
  check(timeline: Timeline, shouldSearch: (key: string) => boolean): CheckResult {
    const problems = [...timeline.problems];
    const attempted = new Set<string>();
    const byKey = new Map<string, Step[]>();
    for (const operation of this.operations) {
      if (operation.request.kind !== 'read') attempted.add(operation.request.value);
      const problem = findContradiction(operation, timeline);
      if (problem !== undefined) problems.push(`${formatOperation(operation)}: ${problem}`);
      if (!shouldSearch(operation.key)) continue;
      const step = toStep(operation, timeline);
      if (step === undefined) continue;
      const steps = byKey.get(operation.key) ?? [];
      steps.push(step);
      byKey.set(operation.key, steps);
    }
    for (const value of timeline.values()) if (!attempted.has(value)) problems.push(`no client wrote "${value}"`);
    let undecided = 0;
    for (const [key, steps] of byKey) {
      const linearizable = isLinearizable(steps);
      if (linearizable === undefined) undecided++;
      else if (!linearizable)
        problems.push(`no order explains what clients saw of ${key} (${steps.length} operations)`);
    }
    return { problems, keys: byKey.size, undecided };
  }
}

/** Compares a response with the recorded events. Returns the contradiction, if any. */
function findContradiction(operation: Operation, timeline: Timeline): string | undefined {
  const { key, request, reply, minRevision } = operation;
  if (request.kind === 'read') {
    if (reply === undefined) return undefined;
    if (!request.local && reply.revision < minRevision)
      return `answered at ${reply.revision}, ${minRevision} was known before`;
    return describeMismatch(reply.observedValue, timeline, key, reply.revision);
  }
  const wroteAt = timeline.revisionOf(request.value);
  if (wroteAt !== undefined && wroteAt <= minRevision)
    return `took effect at ${wroteAt}, ${minRevision} was known before`;
  if (reply === undefined) return undefined;
  if (request.kind === 'cas' && reply.succeeded === false) {
    if (wroteAt !== undefined) return `was refused, and took effect at ${wroteAt}`;
    if (reply.revision < minRevision) return `refused at ${reply.revision}, ${minRevision} was known before`;
    return describeMismatch(reply.observedValue, timeline, key, reply.revision);
  }
  if (wroteAt === undefined) return `acknowledged at ${reply.revision}, and lost`;
  if (wroteAt !== reply.revision) return `acknowledged at ${reply.revision}, took effect at ${wroteAt}`;
  if (request.kind === 'cas') return describeMismatch(request.expected, timeline, key, wroteAt - 1);
  if (request.kind === 'delete' && reply.succeeded !== (timeline.at(key, wroteAt - 1)?.value !== undefined)) {
    return `says ${reply.succeeded ? 'there was something' : 'there was nothing'} to delete`;
  }
  return undefined;
}

function describeMismatch(
  seen: string | undefined,
  timeline: Timeline,
  key: string,
  revision: number,
): string | undefined {
  const value = timeline.at(key, revision)?.value;
  return value === seen ? undefined : `saw ${seen}, at revision ${revision} there is ${value}`;
}

/**
 * Converts an operation to a step for the linearizability search. An operation without a response counts only if its
 * value was written.
 */
function toStep(operation: Operation, timeline: Timeline): Step | undefined {
  const { key, request, reply, calledAt, returnedAt } = operation;
  const step = (action: Step['action']): Step => ({ calledAt, returnedAt, action });
  if (request.kind === 'read') {
    return reply === undefined || request.local ? undefined : step({ kind: 'read', value: reply.observedValue });
  }
  const wroteAt = timeline.revisionOf(request.value);
  if (reply === undefined && wroteAt === undefined) return undefined;
  if (request.kind === 'put') return step({ kind: 'put', value: request.value });
  if (request.kind === 'cas') {
    if (reply?.succeeded === false) return step({ kind: 'read', value: reply.observedValue });
    return step({ kind: 'cas', expected: request.expected, value: request.value, swapped: true });
  }
  const found = reply === undefined ? timeline.at(key, wroteAt! - 1)?.value !== undefined : reply.succeeded === true;
  return step({ kind: 'delete', found });
}

function formatOperation({ key, request, reply, calledAt }: Operation): string {
  return `${JSON.stringify(request)} of ${key}, called at ${calledAt}, ${reply === undefined ? 'unanswered' : `answered ${JSON.stringify(reply)}`}`;
}
