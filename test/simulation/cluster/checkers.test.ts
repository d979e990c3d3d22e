/** Verifies that each checker reports violations and accepts correct behavior. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { createStateMachine } from '../../../core/apply/create.ts';
import type { StateMachine } from '../../../core/apply/state-machine.ts';
import { rosterError } from '../../../core/errors.ts';
import { type Message, newMessage, RaftMessageType } from '../../../core/raft/messages.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import { WatchResponse } from '../../../core/wire/messages.ts';
import { EntryType, type InternalRequest, type LogEntry } from '../../../core/wire/stored.ts';
import { MemoryBackend } from '../../../server/storage/memory/memory-backend.ts';
import { Model } from '../../core/apply/model.ts';
import { scaleRuns } from '../../support/tier.ts';
import { formatResult } from './digest.ts';
import type { KeyAction, Operation } from './history.ts';
import { LeaseCheck } from './lease-check.ts';
import { isLinearizable, type Step } from './linearizability.ts';
import { RaftCheck } from './raft-check.ts';
import { Replay } from './replay.ts';
import { buildCas, buildDelete, buildPut } from './requests.ts';
import { Simulation } from './simulation.ts';
import { type AppliedEntry, StateCheck } from './state-check.ts';
import { WatchLog } from './watch-check.ts';

const { APPEND_RESPONSE, HEARTBEAT, VOTE_RESPONSE } = RaftMessageType.values;
const EMPTY_LOG = { hardState: undefined, prevIndex: 0, prevTerm: 0, entries: [] };

function entry(index: number, term: number, text = `${index}`): LogEntry {
  return { index, term, type: EntryType.values.NORMAL, data: new Uint8Array(Buffer.from(text)) };
}

function message(type: RaftMessageType, from: bigint, to: bigint, term: number, index = 0): Message {
  return { ...newMessage(type, to, term), from, index };
}

describe('RaftCheck', () => {
  const createThreeMemberCheck = () => {
    const raft = new RaftCheck();
    for (const id of [1n, 2n, 3n]) raft.onStart(id, EMPTY_LOG);
    return raft;
  };
  const status = (id: bigint, term: number, isLeader: boolean, commitIndex = 0) => {
    return { id, leader: 0n, isLeader, isLearner: false, term, commitIndex, appliedIndex: 0 };
  };

  it('reports two leaders in one term', () => {
    const raft = createThreeMemberCheck();
    raft.onSend(message(HEARTBEAT, 1n, 2n, 4));
    raft.onSend(message(HEARTBEAT, 3n, 2n, 5));
    expect(() => raft.onSend(message(HEARTBEAT, 2n, 3n, 4))).toThrow(/1 and 2 both lead in term 4/);
    expect(() => raft.status(status(2n, 5, true))).toThrow(/3 and 2 both lead in term 5/);
  });

  it('reports mismatched logs', () => {
    const raft = createThreeMemberCheck();
    raft.onAppend(1n, [entry(1, 1), entry(2, 2)], undefined);
    raft.onAppend(2n, [entry(1, 1), entry(2, 2)], undefined);
    expect(() => raft.onAppend(3n, [entry(1, 1, 'other')], undefined)).toThrow(/two different entries 1 of term 1/);
    raft.onAppend(3n, [entry(1, 2)], undefined);
    expect(() => raft.onAppend(3n, [entry(2, 2)], undefined)).toThrow(/follows an entry of term 1 here and of 2 there/);
  });

  it('reports a leader that is missing a committed entry', () => {
    const raft = createThreeMemberCheck();
    raft.onAppend(1n, [entry(1, 1)], undefined);
    raft.onApply(1n, 1, 1, 1);
    expect(() => raft.status(status(2n, 2, true))).toThrow(/leader 2 of term 2 lacks entry 1 of term 1/);
    const late = createThreeMemberCheck();
    late.status(status(2n, 2, true));
    expect(() => late.onApply(1n, 1, 1, 1)).toThrow(/leader 2 of term 2 lacks entry 1/);
  });

  it('reports a commit index that decreases, except after a restart', () => {
    const raft = createThreeMemberCheck();
    raft.status(status(1n, 1, false, 5));
    raft.status(status(1n, 1, false, 5));
    expect(() => raft.status(status(1n, 1, false, 4))).toThrow(/commit went from 5 to 4/);
    raft.onStart(1n, EMPTY_LOG);
    raft.status(status(1n, 1, false, 4));
  });

  it('reports two members that apply different entries', () => {
    const raft = createThreeMemberCheck();
    raft.onApply(1n, 1, 1, 1);
    expect(() => raft.onApply(2n, 1, 2, 2)).toThrow(/entry 1: 2 applied term 2, another 1/);
  });

  it('reports double votes, and votes or acknowledgments sent before they are durable', () => {
    const raft = createThreeMemberCheck();
    const vote = { term: 3, vote: 1n, commit: 0 };
    raft.onAppend(2n, [entry(1, 1)], vote);
    expect(() => raft.onSend(message(APPEND_RESPONSE, 2n, 1n, 3, 1))).toThrow(/confirmed entry 1, durable: 0/);
    expect(() => raft.onSend(message(VOTE_RESPONSE, 2n, 1n, 3))).toThrow(/before that was durable/);
    raft.onPersisted(2n);
    raft.onSend(message(APPEND_RESPONSE, 2n, 1n, 3, 1));
    raft.onSend(message(VOTE_RESPONSE, 2n, 1n, 3));
    expect(() => raft.onSend(message(VOTE_RESPONSE, 2n, 3n, 3))).toThrow(/voted in term 3 for 1 and 3/);
    raft.onAppend(2n, [entry(1, 2)], undefined);
    expect(() => raft.onSend(message(APPEND_RESPONSE, 2n, 1n, 3, 1))).toThrow(/confirmed entry 1, durable: 0/);
  });

  it('reports a durable entry, term or vote lost in a restart', () => {
    const hardState = { term: 2, vote: 1n, commit: 0 };
    const createCheckWithWrites = () => {
      const raft = createThreeMemberCheck();
      raft.onAppend(2n, [entry(1, 1), entry(2, 2)], hardState);
      raft.onPersisted(2n);
      raft.onAppend(2n, [entry(3, 2)], undefined);
      return raft;
    };
    const all = { ...EMPTY_LOG, hardState, entries: [entry(1, 1), entry(2, 2)] };
    createCheckWithWrites().onStart(2n, all);
    createCheckWithWrites().onStart(2n, { ...all, entries: [...all.entries, entry(3, 2)] });
    expect(() => createCheckWithWrites().onStart(2n, { ...all, entries: [entry(1, 1)] })).toThrow(/2 lost entry 2/);
    expect(() => createCheckWithWrites().onStart(2n, { ...all, hardState: { ...hardState, vote: 0n } })).toThrow(
      /forgot term 2/,
    );
    expect(() => createCheckWithWrites().onStart(2n, { ...all, hardState: { ...hardState, term: 1 } })).toThrow(
      /forgot term 2/,
    );
    const lenient = new RaftCheck(false);
    lenient.onStart(2n, EMPTY_LOG);
    lenient.onAppend(2n, [entry(1, 1)], undefined);
    lenient.onPersisted(2n);
    lenient.onStart(2n, EMPTY_LOG);
  });

  it('reports a snapshot of an entry that no member has applied, and a write before the start of the log', () => {
    const raft = createThreeMemberCheck();
    raft.onAppend(1n, [entry(1, 1), entry(2, 1)], undefined);
    raft.onApply(1n, 1, 1, 1);
    raft.onApply(1n, 2, 1, 1);
    const hardState = { term: 1, vote: 0n, commit: 2 };
    expect(() => raft.onReset(2n, 2, 2, hardState)).toThrow(/snapshot at 2\/2, applied: 1/);
    expect(() => raft.onReset(2n, 3, 1, hardState)).toThrow(/snapshot at 3\/1, applied: undefined/);
    raft.onReset(2n, 2, 1, hardState);
    expect(() => raft.onAppend(2n, [entry(2, 1)], undefined)).toThrow(/what it has forgotten/);
    raft.onPersisted(2n);
    raft.onSend(message(APPEND_RESPONSE, 2n, 1n, 1, 2));
    raft.onStart(2n, { hardState, prevIndex: 2, prevTerm: 1, entries: [] });
  });
});

function createMachine(): StateMachine {
  return createStateMachine({ backend: new MemoryBackend(() => {}), clock: { nowMs: () => 0 } });
}

let requestCount = 0n;
function request(parts: Partial<InternalRequest>): InternalRequest {
  return { id: ++requestCount, ...parts } as InternalRequest;
}

describe('StateCheck', () => {
  const put = request({ put: buildPut('a', '1') });

  function applyAndRecord(
    check: StateCheck,
    id: bigint,
    target: StateMachine,
    parts: InternalRequest,
    text?: object,
  ): void {
    const index = target.appliedIndex + 1;
    const result = target.apply(index, 1, parts);
    check.onApply(id, index, 1, { request: parts }, text ?? result, target, 0);
  }

  it('reports a snapshot that differs from the state at its index', () => {
    const check = new StateCheck();
    const [one, two] = [createMachine(), createMachine()];
    applyAndRecord(check, 1n, one, put);
    two.apply(1, 1, { ...put, put: buildPut('b', '1') });
    const point = { index: 1, term: 1, conf: two.confState };
    expect(() => check.onInstall(2n, { ...point, term: 2 }, two)).toThrow(/installed entry 1 of 2, applied: 1/);
    expect(() => check.onInstall(2n, { ...point, index: 2 }, two)).toThrow(/applied: undefined/);
    const conf = { ...two.confState, voters: [1n] };
    expect(() => check.onInstall(2n, { ...point, conf }, two)).toThrow(/was told 1/);
    check.onInstall(2n, point, two);
    const { entries, entriesByRequestId, installedStates } = check;
    expect(() => new Replay(entries, entriesByRequestId, installedStates)).toThrow(
      /the snapshot at 1 that 2 installed has b 2 1/,
    );
    two.apply(2, 1, request({ put: buildPut('c', '1') }));
    applyAndRecord(check, 1n, one, request({ put: buildPut('a', '2') }));
    expect(() => check.onInstall(2n, { ...point, index: 2 }, two)).toThrow(/after entry 2 2 is at/);
  });

  it('reports a different response, state or request at the same index, and a request applied twice', () => {
    const check = new StateCheck();
    applyAndRecord(check, 1n, createMachine(), put);
    applyAndRecord(check, 2n, createMachine(), put);
    expect(() => applyAndRecord(check, 3n, createMachine(), put, rosterError('KeyNotFound'))).toThrow(
      /3 answered entry 1 with/,
    );
    const other = createMachine();
    other.lessor.grant(5n, 5n);
    expect(() => applyAndRecord(check, 3n, other, put)).toThrow(/after entry 1 3 is at/);
    expect(() => applyAndRecord(check, 3n, createMachine(), request({}))).toThrow();
    const twice = createMachine();
    applyAndRecord(check, 3n, twice, put);
    expect(() => applyAndRecord(check, 3n, twice, put)).toThrow(/in the log twice/);
  });

  it('detects a diverged value in the next full comparison and in the final comparison', () => {
    const check = new StateCheck();
    const [one, two] = [createMachine(), createMachine()];
    applyAndRecord(check, 1n, one, put);
    two.apply(1, 1, { ...put, put: buildPut('a', '2') });
    expect(() =>
      check.checkConverged(
        new Map([
          [1n, one],
          [2n, two],
        ]),
      ),
    ).toThrow(/the rows of 2 differ/);
    const more = Array.from({ length: 15 }, () => request({ put: buildPut('b', 'x') }));
    for (const extraPut of more) applyAndRecord(check, 1n, one, extraPut);
    expect(() => {
      for (const extraPut of more) applyAndRecord(check, 2n, two, extraPut);
    }).toThrow(/after entry 16 2 is at/);
  });
});

let logicalTime = 0;
function operation(parts: Partial<Operation>): Operation {
  const base = { id: 1, client: 1, what: 'it', calledMs: 0, request: undefined, local: false, requestIds: [] };
  const calledAt = ++logicalTime;
  return { ...base, calledAt, returnedAt: ++logicalTime, result: '', revision: 0, seen: undefined, ...parts };
}

/** Builds a log from these requests, using the results of a real state machine. */
function buildLog(requestsInOrder: readonly InternalRequest[]): [AppliedEntry[], Map<bigint, AppliedEntry>] {
  const stateMachine = createMachine();
  const entries: AppliedEntry[] = [];
  const byRequest = new Map<bigint, AppliedEntry>();
  for (const [position, nextRequest] of requestsInOrder.entries()) {
    const index = position + 1;
    const result = formatResult(stateMachine.apply(index, 1, nextRequest));
    entries[index] = { index, term: 1, request: nextRequest, change: undefined, result, atMs: 0 };
    byRequest.set(nextRequest.id, entries[index]);
  }
  return [entries, byRequest];
}

function buildAckedOperation(appliedEntry: AppliedEntry, parts: Partial<Operation> = {}): Operation {
  const revision = (JSON.parse(appliedEntry.result) as { header: { revision: number } }).header.revision;
  return operation({
    request: appliedEntry.request,
    requestIds: [appliedEntry.request!.id],
    result: appliedEntry.result,
    revision,
    ...parts,
  });
}

describe('Replay', () => {
  const first = request({ put: buildPut('k0', 'x') });
  const second = request({ txn: buildCas(['k0', 'k1'], 'x', 'y') });
  const [entries, byRequest] = buildLog([first, second, request({ delete_range: buildDelete('k1') })]);
  const createReplay = () => new Replay(entries, byRequest);

  it("reports a response that differs from the model's", () => {
    const changed = entries.with(2, { ...entries[2]!, result: entries[2]!.result.replace('true', 'false') });
    expect(() => new Replay(changed, byRequest)).toThrow(/entry 2 was answered with/);
    createReplay();
  });

  it('reports an acknowledged write that was lost, returned a different result or was applied twice', () => {
    createReplay().check([buildAckedOperation(entries[1]!), buildAckedOperation(entries[2]!)]);
    expect(() => createReplay().check([buildAckedOperation(entries[1]!, { requestIds: [999n] })])).toThrow(/is lost/);
    createReplay().check([
      buildAckedOperation(entries[1]!, { requestIds: [999n], returnedAt: Number.POSITIVE_INFINITY }),
    ]);
    expect(() => createReplay().check([buildAckedOperation(entries[1]!, { result: '{}' })])).toThrow(/was told {}/);
    const twice = buildAckedOperation(entries[1]!, { requestIds: [first.id, second.id] });
    expect(() => createReplay().check([twice])).toThrow(/took effect twice/);
  });

  it('reports stale reads and reads of a state that never existed', () => {
    const read = (value: string, revision: number) => operation({ revision, seen: new Map([['k0', value]]) });
    createReplay().check([
      buildAckedOperation(entries[1]!),
      read('x', 2),
      buildAckedOperation(entries[2]!),
      read('y', 3),
    ]);
    expect(() => createReplay().check([read('z', 2)])).toThrow(/saw k0=z at 2, not x/);
    expect(() => createReplay().check([read('z', 9)])).toThrow(/revision 9, which never was/);
    const stale = [buildAckedOperation(entries[1]!), buildAckedOperation(entries[2]!), read('x', 2)];
    expect(() => createReplay().check(stale)).toThrow(/saw 2, 3 was known/);
    const local = { ...stale[2]!, local: true };
    createReplay().check([...stale.slice(0, 2), local]);
  });

  it('reports a write ordered before an operation that completed before the write began', () => {
    const late = [buildAckedOperation(entries[2]!), buildAckedOperation(entries[1]!)];
    expect(() => createReplay().check(late)).toThrow(/came before/);
    const readFirst = [operation({ revision: 3, seen: new Map() }), buildAckedOperation(entries[1]!)];
    expect(() => createReplay().check(readFirst)).toThrow(/came before/);
  });
});

describe('isLinearizable()', () => {
  const put = (value: string): KeyAction => ({ kind: 'put', value });
  const read = (value?: string): KeyAction => ({ kind: 'read', value });
  const steps = (...all: [number, number, KeyAction][]): Step[] =>
    all.map(([calledAt, returnedAt, action]) => ({ calledAt, returnedAt, action }));

  it('rejects a stale read, a lost write and a value that was never written', () => {
    expect(isLinearizable(steps([1, 2, put('a')], [3, 4, read('a')]))).toBe(true);
    expect(isLinearizable(steps([1, 2, put('a')], [3, 4, put('b')], [5, 6, read('a')]))).toBe(false);
    expect(isLinearizable(steps([1, 2, put('a')], [3, 4, read()]))).toBe(false);
    expect(isLinearizable(steps([1, 2, read('z')]))).toBe(false);
    expect(isLinearizable(steps([1, 6, put('a')], [2, 3, read('a')], [4, 5, read()]))).toBe(false);
  });

  it('allows an unacknowledged write to take effect late, but only once', () => {
    const pending: [number, number, KeyAction] = [1, Number.POSITIVE_INFINITY, put('a')];
    expect(isLinearizable(steps(pending, [2, 3, read()], [4, 5, read('a')]))).toBe(true);
    expect(isLinearizable(steps(pending, [2, 3, read('a')], [4, 5, put('b')], [6, 7, read('a')]))).toBe(false);
  });

  it('agrees with a brute-force search of all orderings', async () => {
    const action = fc.oneof(
      fc.constantFrom('a', 'b').map(put),
      fc.constantFrom('a', 'b', undefined).map(read),
      fc.boolean().map((found): KeyAction => ({ kind: 'delete', found })),
      fc
        .record({ expected: fc.constantFrom('a', undefined), swapped: fc.boolean() })
        .map((cas): KeyAction => ({ kind: 'cas', value: 'b', ...cas })),
    );
    const step = fc
      .record({ action, calledAt: fc.integer({ min: 0, max: 20 }), lasts: fc.integer({ min: 0, max: 8 }) })
      .map((s): Step => ({ action: s.action, calledAt: s.calledAt, returnedAt: s.calledAt + s.lasts + 0.5 }));
    const seen = { yes: 0, no: 0 };
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 5 }), (history) => {
        const expected = hasValidOrder(history, undefined);
        seen[expected ? 'yes' : 'no']++;
        expect(isLinearizable(history)).toBe(expected);
      }),
      { numRuns: scaleRuns(2000), seed: 7 },
    );
    expect(Math.min(seen.yes, seen.no)).toBeGreaterThan(scaleRuns(200));
  });
});

/** Checks by brute force whether any ordering of the steps explains the history. */
function hasValidOrder(steps: readonly Step[], value: string | undefined): boolean {
  if (steps.length === 0) return true;
  return steps.some((step) => {
    if (steps.some((other) => other.returnedAt < step.calledAt)) return false;
    const next = applyAction(step.action, value);
    return (
      next !== 'impossible' &&
      hasValidOrder(
        steps.filter((other) => other !== step),
        next.value,
      )
    );
  });
}

function applyAction(action: KeyAction, value: string | undefined): { value: string | undefined } | 'impossible' {
  if (action.kind === 'put') return { value: action.value };
  if (action.kind === 'read') return action.value === value ? { value } : 'impossible';
  if (action.kind === 'delete') return action.found === (value !== undefined) ? { value: undefined } : 'impossible';
  if (action.swapped !== (value === action.expected)) return 'impossible';
  return { value: action.swapped ? action.value : value };
}

describe('WatchLog', () => {
  const model = new Model();
  model.put(buildPut('a', '1'));
  model.txn({
    compare: [],
    success: [{ request_put: buildPut('a', '2') }, { request_put: buildPut('b', '2') }],
    failure: [],
  });
  model.deleteRange(buildDelete('a'));
  const put = (key: string, revision: number, value: string) => ({
    type: 0,
    kv: { ...model.states.get(revision)!.get(key)!, value: new Uint8Array(Buffer.from(value)) },
    prev_kv: undefined,
  });
  const deleteEvent = { type: 1, kv: { ...put('a', 2, '').kv, mod_revision: 4 }, prev_kv: undefined };
  const response = (revision: number, ...events: WatchResponse['events']): WatchResponse => {
    return {
      ...createDefaultMessage(WatchResponse),
      header: { cluster_id: 0n, member_id: 0n, revision, raft_term: 0 },
      events,
    };
  };
  const buildWatchLog = (...responses: WatchResponse[]) => {
    const watchLog = new WatchLog('w', '\0', '\0', 1);
    for (const received of responses) watchLog.recordResponse(received);
    return watchLog;
  };
  const one = response(2, put('a', 2, '1'));
  const two = response(3, put('a', 3, '2'), put('b', 3, '2'));
  const three = response(4, deleteEvent);

  it('accepts events however they are batched into responses', () => {
    buildWatchLog(one, two, three).check(model);
    buildWatchLog(response(4, ...one.events, ...two.events, deleteEvent)).check(model);
    buildWatchLog(one, response(2), two, response(3), three, response(4)).check(model);
  });

  it('reports missing, duplicate, out-of-order and altered events', () => {
    expect(() => buildWatchLog(one, two).check(model)).toThrow(/missed 4 -a/);
    expect(() => buildWatchLog(one, three).check(model)).toThrow(/expected 3 a=2/);
    expect(() => buildWatchLog(one, one)).toThrow(/got revision 2 after 2/);
    expect(() => buildWatchLog(two, one)).toThrow(/got revision 2 after 3/);
    expect(() => buildWatchLog(response(4, deleteEvent, ...one.events))).toThrow(/got revision 2 after 4/);
    expect(() => buildWatchLog(response(2, put('a', 2, 'other')), two, three).check(model)).toThrow(/got 2 a=other/);
  });

  it('reports a revision split across responses and progress that runs ahead of events', () => {
    expect(() => buildWatchLog(one, response(3, two.events[0]!), response(3, two.events[1]!))).toThrow(
      /revision 3 after 3/,
    );
    expect(() => buildWatchLog(one, response(3), two)).toThrow(/got revision 3 after 3, told up to 3/);
  });

  it('accepts missing events only before a compaction', () => {
    const watchLog = new WatchLog('w', '\0', '\0', 1);
    watchLog.recordCompaction(4);
    watchLog.recordResponse(three);
    watchLog.check(model);
    const wrong = new WatchLog('w', '\0', '\0', 3);
    expect(() => wrong.recordCompaction(2)).toThrow(/refused 3, compacted is only 2/);
  });
});

describe('LeaseCheck', () => {
  const grant = request({ lease_grant: { ID: 9n, TTL: 2n } });
  const revoke = request({ lease_revoke: { ID: 9n } });
  const buildEntries = (endMs: number): AppliedEntry[] => {
    const buildEntry = (index: number, leaseRequest: InternalRequest, atMs: number) => ({
      index,
      term: 1,
      request: leaseRequest,
      change: undefined,
      result: '{}',
      atMs,
    });
    const log: AppliedEntry[] = [];
    log[1] = buildEntry(1, grant, 1000);
    log[2] = buildEntry(2, revoke, endMs);
    return log;
  };

  it('reports a lease that expires early unless a client revoked it', () => {
    expect(new LeaseCheck(0).check(buildEntries(3000))).toBe(1);
    expect(() => new LeaseCheck(0).check(buildEntries(2999))).toThrow(/ended at 2999 ms, promised until 3000 ms/);
    const revoked = new LeaseCheck(0);
    revoked.recordRevoke(9n);
    expect(revoked.check(buildEntries(1500))).toBe(0);
  });

  it('measures a renewal from its request time and reports a renewal after expiry', () => {
    const renewed = new LeaseCheck(0);
    renewed.recordTtlGuarantee(9n, 2500, 2, true);
    expect(() => renewed.check(buildEntries(4499))).toThrow(/promised until 4500 ms/);
    renewed.check(buildEntries(4500));
    expect(() => renewed.check(buildEntries(2400))).toThrow(/promised more at 2500, it had ended/);
  });

  it('tolerates clocks that run fast by up to the configured drift', () => {
    new LeaseCheck(0.05).check(buildEntries(1000 + 2000 / 1.05 + 0.001));
    expect(() => new LeaseCheck(0.05).check(buildEntries(1000 + 2000 / 1.05 - 1))).toThrow(/promised until/);
  });
});

describe('liveness', () => {
  it('fails when every message is lost', () => {
    const run = () => new Simulation(1, { bug: { message: () => [] }, settings: { faultMs: 1000 } }).run();
    expect(run).toThrow(/liveness: no write was acknowledged within \d/);
  });
});
