/** Derives what happened to instances from their keys in all layouts and from their failure records. */
import { append } from '../grouping.ts';
import { InvalidRecord } from '../invalid-record.ts';
import { FAILURES_PREFIX, parseFailureRecord } from '../services/failure.ts';
import { formatEndpoint, type Instance, type InstanceName } from '../services/instance.ts';
import { parseInstanceRecord } from '../services/layout.ts';
import {
  areClose,
  byRevision,
  createEvent,
  type EventKind,
  joinInstances,
  joinWrites,
  type TimelineChange,
  parseInstanceKey,
  type TimelineEvent,
} from './event.ts';

const formatName = ({ name, id }: InstanceName): string => `${name}/${id}`;

const STATE_ACTIONS: readonly EventKind[] = ['drained', 'maintenance', 'resumed', 'node-drained', 'node-resumed'];

/** `actions` are the operators' events. An agent that carries out a drain or a resume adds no event of its own. */
export function listInstanceEvents(
  changes: readonly TimelineChange[],
  roots: readonly string[],
  actions: readonly TimelineEvent[],
): TimelineEvent[] {
  const histories = new Map<string, { instance: InstanceName; change: TimelineChange }[]>();
  for (const change of changes) {
    const instance = [FAILURES_PREFIX, ...roots].map((root) => parseInstanceKey(change.key, root)).find(Boolean);
    if (instance !== undefined) append(histories, formatName(instance), { instance, change });
  }
  const actionsByTarget = new Map<string, TimelineEvent[]>();
  for (const action of actions.filter(({ kind }) => STATE_ACTIONS.includes(kind))) {
    for (const target of [...(action.instances ?? []).map(formatName), ...(action.nodes ?? [])])
      append(actionsByTarget, target, action);
  }
  const events = [...histories].flatMap(([name, history]) => {
    const hasDocument = history.some(({ change }) => isDocument(change));
    const steps = history.flatMap(({ instance, change }) => {
      if (change.key.startsWith(FAILURES_PREFIX)) return readFailure(instance, change) ?? [];
      // The address key only repeats what the document says.
      return hasDocument && !isDocument(change) ? [] : (readRegistration(instance, change) ?? []);
    });
    const targets = new Set([name, ...steps.flatMap(({ nodes = [] }) => nodes)]);
    const requests = new Set([...targets].flatMap((target) => actionsByTarget.get(target) ?? []));
    return mergeSteps(omitRequested([...requests, ...steps].sort(byRevision)), hasDocument);
  });
  // A host that starts, stops or is lost changes all of its instances in one transaction.
  return joinInstances(events, ({ kind, change, nodes, detail }) => [kind, change.revision, nodes, detail]);
}

const isDocument = ({ key, before, after }: TimelineChange): boolean =>
  !key.startsWith(FAILURES_PREFIX) && (after ?? before ?? '').startsWith('{');

function parseInstance(name: InstanceName, value: string | undefined): Instance | undefined {
  const record = value === undefined ? undefined : parseInstanceRecord(formatName(name), value);
  return record instanceof InvalidRecord ? undefined : record?.instance;
}

function readRegistration(name: InstanceName, change: TimelineChange): TimelineEvent | undefined {
  const [before, after] = [change.before, change.after].map((value) => parseInstance(name, value));
  const instance = after ?? before;
  if (instance === undefined) return undefined;
  const create = (kind: EventKind, detail?: string): TimelineEvent =>
    createEvent(kind, change, {
      instances: [{ ...name, address: instance.port === 0 ? undefined : formatEndpoint(instance) }],
      nodes: instance.node === undefined ? [] : [instance.node],
      detail,
    });
  if (after === undefined)
    return change.type === 'put' ? create('instance-left', 'its record is invalid') : create(classifyRemoval(change));
  if (before?.state === after.state) {
    const detail = describeChange(before, after);
    return detail === '' ? undefined : create('instance-changed', detail);
  }
  if (after.state === 'failing') return create('instance-unhealthy');
  if (after.state === 'starting') return create('instance-starting');
  if (before === undefined) return create('instance-registered', after.state === 'up' ? undefined : after.state);
  if (after.state !== 'up') return create('instance-withdrawn', after.state);
  if (before.state === 'failing') return create('instance-recovered');
  return create(before.state === 'starting' ? 'instance-healthy' : 'instance-returned');
}

function classifyRemoval({ author, wasMarked }: TimelineChange): EventKind {
  if (author.isExpiry || wasMarked) return 'instance-expired';
  return author.time === undefined ? 'instance-left' : 'instance-stopped';
}

function describeChange(before: Instance, after: Instance): string {
  const facts = { address: formatEndpoint, routes: ({ routes }: Instance) => routes?.join(' ') || 'none' };
  return Object.entries(facts)
    .flatMap(([name, read]) => (read(before) === read(after) ? [] : `${name}: ${read(before)} -> ${read(after)}`))
    .join('; ');
}

function readFailure(name: InstanceName, change: TimelineChange): TimelineEvent | undefined {
  const [before, after] = [change.before, change.after].map((value) => parseFailureRecord(value ?? ''));
  const record = after ?? before;
  if (record === undefined) return undefined;
  const fields = {
    instances: [{ ...name, address: record.address || undefined }],
    nodes: record.agent === '' ? [] : [record.agent],
  };
  // An instance that stayed in use while it was unhealthy shows its recovery in no other key.
  if (after === undefined)
    return record.held && !change.author.isExpiry ? createEvent('instance-recovered', change, fields) : undefined;
  const hadExited = before?.exited === true;
  const { check, output } = after.checks[0] ?? { check: '', output: '' };
  if (after.exited) {
    if (hadExited && before?.since === after.since) return undefined;
    return createEvent('instance-crashed', change, { ...fields, detail: output || check });
  }
  if (before !== undefined && !hadExited) return undefined;
  return createEvent('instance-unhealthy', change, { ...fields, detail: [check, output].filter(Boolean).join(': ') });
}

/** Drops the operators' events, and the step with which the agent carried out each of them. */
function omitRequested(sequence: readonly TimelineEvent[]): TimelineEvent[] {
  let request: TimelineEvent | undefined;
  return sequence.filter((event) => {
    const { kind, change } = event;
    if (STATE_ACTIONS.includes(kind)) {
      request = event;
      return false;
    }
    if (request === undefined) return true;
    const [stateKind, addressKinds]: [EventKind, EventKind[]] = request.kind.endsWith('resumed')
      ? ['instance-returned', ['instance-registered']]
      : ['instance-withdrawn', ['instance-stopped', 'instance-left']];
    const isEffect = isDocument(change)
      ? kind === stateKind
      : addressKinds.includes(kind) && areClose(request.change, change);
    if (isEffect) request = undefined;
    return !isEffect;
  });
}

const isRemoval = ({ kind }: TimelineEvent): boolean => kind === 'instance-stopped' || kind === 'instance-left';

/** Joins the consecutive steps of one instance that belong to one event. */
function mergeSteps(steps: readonly TimelineEvent[], hasDocument: boolean): TimelineEvent[] {
  const events: TimelineEvent[] = [];
  for (let step of steps) {
    for (let last = events.at(-1); last !== undefined; last = events.at(-1)) {
      const merged = areClose(last.change, step.change) ? mergePair(last, step, hasDocument) : undefined;
      if (merged === undefined) break;
      events.pop();
      step = merged;
    }
    // In the address layout, a recovery looks like a registration.
    const isRecovery =
      step.kind === 'instance-registered' && !hasDocument && events.at(-1)?.kind === 'instance-unhealthy';
    events.push(isRecovery ? { ...step, kind: 'instance-recovered' } : step);
  }
  return events;
}

function mergePair(first: TimelineEvent, second: TimelineEvent, hasDocument: boolean): TimelineEvent | undefined {
  const keep = (winner: TimelineEvent): TimelineEvent => ({ ...winner, ...joinWrites(first, [second]) });
  if (first.kind === second.kind && first.change.key !== second.change.key)
    return keep(first.detail === undefined ? second : first);
  if (first.kind === 'instance-withdrawn' && isRemoval(second)) return keep(second);
  // The failure record of an instance that is stopped is deleted too.
  if (first.kind === 'instance-recovered' && first.change.type === 'delete' && isRemoval(second)) return keep(second);
  if (isRemoval(first) && second.kind === 'instance-recovered') return keep(first);
  for (const [cause, effect] of [
    [first, second],
    [second, first],
  ] as const) {
    const isOut = isRemoval(effect) || (effect.kind === 'instance-unhealthy' && effect.detail === undefined);
    if (cause.kind === 'instance-crashed' && (isOut || effect.kind === 'instance-withdrawn')) return keep(cause);
    // In the address layout, an unhealthy instance has no key.
    if (cause.kind === 'instance-unhealthy' && isRemoval(effect) && !hasDocument) return keep(cause);
  }
  return undefined;
}
