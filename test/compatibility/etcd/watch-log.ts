/**
 * Models what each watch must receive: its last expected event and its full trace, on which the servers must agree. How
 * events are split across responses depends on timing, so buildTraces() only checks that each split is legal.
 */
import type * as m from '../../../core/wire/messages.ts';
import type { WatchRecorder } from './server-client.ts';

/** An event received by the all-keys watch. */
export interface ObservedEvent {
  revision: number;
  type: number;
  key: string;
}

/** The model of a single watch. */
export interface Watch {
  id: bigint;
  key: string;
  rangeEnd: string;
  /** The first revision that the watch covers. */
  start: number;
  /** Whether the watch starts at a future revision. */
  future: boolean;
  /** The compact revision when the watch was created. */
  compacted: number;
  /** Whether the start revision was compacted. Such a watch is canceled right after its first response. */
  isStartCompacted: boolean;
  noPut: boolean;
  noDelete: boolean;
}

const NO_WATCH = -1n;

/** Builds the watch that results if the create request succeeds. `revision` is the current store revision. */
export function buildWatch(request: Partial<m.WatchCreateRequest>, revision: number, compacted: number): Watch {
  const { start_revision: start = 0, filters = [] } = request;
  return {
    id: NO_WATCH,
    key: request.key || '\0',
    rangeEnd: request.range_end ?? '',
    start: start === 0 ? revision + 1 : start,
    future: start > revision,
    compacted,
    isStartCompacted: start > 0 && start <= revision && start < compacted,
    noPut: filters.includes(0),
    noDelete: filters.includes(1),
  };
}

/** Returns the revision of the last event that `watch` must have received, or 0 if there is none. */
export function findLastExpectedRevision(
  watch: Watch,
  history: readonly ObservedEvent[],
  tombstonesKept: boolean,
): number {
  if (watch.isStartCompacted) return 0;
  for (let i = history.length - 1; i >= 0 && history[i]!.revision >= watch.start; i--) {
    const { revision, type, key } = history[i]!;
    const inRange = watch.rangeEnd === '' ? key === watch.key : key >= watch.key;
    if (!inRange || (watch.rangeEnd !== '' && watch.rangeEnd !== '\0' && key >= watch.rangeEnd)) continue;
    if (type === 0 ? watch.noPut : watch.noDelete) continue;
    if (!tombstonesKept && revision <= watch.compacted && isDeletedAt(history, revision, key)) continue;
    return revision;
  }
  return 0;
}

function isDeletedAt(history: readonly ObservedEvent[], revision: number, key: string): boolean {
  return history.findLast((event) => event.revision === revision && event.key === key)?.type === 1;
}

/** The responses for one watch ID. Rejected create requests have ID -1. */
export interface WatchTrace {
  id: bigint;
  /** Responses without events, in order. */
  answers: m.WatchResponse[];
  events: m.Event[];
}

/** Maximum size of a fragment that contains multiple events. */
const FRAGMENT_BYTES_MAX = 2 * 1024 * 1024;

/** Returns the traces in creation order. Throws if responses are split or ordered illegally. */
export function buildTraces(recorder: WatchRecorder): WatchTrace[] {
  const traces: WatchTrace[] = [];
  const current = new Map<bigint, WatchTrace>();
  const partial = new Set<bigint>();
  for (const response of recorder.responses) {
    const { watch_id: id, created, canceled, events, fragment } = response;
    if (!created && !canceled && events.length === 0) continue;
    if (created) {
      const trace: WatchTrace = { id, answers: [response], events: [] };
      traces.push(trace);
      if (!canceled) current.set(id, trace);
      continue;
    }
    const activeTrace = current.get(id);
    if (activeTrace === undefined)
      throw new Error(`${recorder.serverName} sent a response for the unknown watch ${id}`);
    if (canceled) {
      activeTrace.answers.push(response);
      if (events.length > 0) throw new Error(`${recorder.serverName} sent events with the end of watch ${id}`);
      continue;
    }
    checkOrder(recorder.serverName, activeTrace, response, partial.has(id));
    activeTrace.events.push(...events);
    if (fragment) partial.add(id);
    else partial.delete(id);
  }
  if (partial.size > 0) throw new Error(`${recorder.serverName} has not finished a fragmented response`);
  return traces;
}

function checkOrder(side: string, trace: WatchTrace, response: m.WatchResponse, isMidFragment: boolean): void {
  const first = response.events[0]!.kv!.mod_revision;
  const previous = trace.events.at(-1)?.kv?.mod_revision ?? 0;
  if (first < previous || (first === previous && !isMidFragment)) {
    throw new Error(`${side} sent events of revision ${first} after ${previous} to watch ${trace.id}`);
  }
  if (response.header!.revision < response.events.at(-1)!.kv!.mod_revision) {
    throw new Error(`${side} sent events above the revision of their header to watch ${trace.id}`);
  }
  const bytes = response.events.reduce((sum, { kv, prev_kv }) => sum + countBytes(kv) + countBytes(prev_kv), 0);
  if (response.fragment && response.events.length > 1 && bytes > FRAGMENT_BYTES_MAX) {
    throw new Error(`${side} sent a fragment of ${bytes} bytes to watch ${trace.id}`);
  }
}

function countBytes(kv: m.KeyValue | undefined): number {
  return kv === undefined ? 0 : kv.key.length + kv.value.length;
}
