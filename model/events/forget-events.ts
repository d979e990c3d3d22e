/** Derives `service forget` from its writes: it deletes markers and crash records, and then marks the service. */
import { groupBy } from '../grouping.ts';
import { isUserChange } from '../records/authors.ts';
import { FAILURES_PREFIX, parseFailureRecord } from '../services/failure.ts';
import { MARKERS_PREFIX } from '../services/hold-marker.ts';
import type { InstanceName } from '../services/instance.ts';
import {
  areClose,
  createEvent,
  parseInstanceKey,
  type TimelineChange,
  type TimelineEvent,
  toKeyText,
} from './event.ts';

interface Step {
  readonly change: TimelineChange;
  readonly service: string;
  /** Undefined for the mark on the whole service. */
  readonly instance?: InstanceName;
}

/** Whether a change under the markers' prefix can be part of the command. */
export const mayForget = (change: TimelineChange): boolean => readStep(change) !== undefined;

/** `changes` are in order of revision. */
export function listForgetEvents(changes: readonly TimelineChange[], roots: readonly string[]): TimelineEvent[] {
  const deletions = groupBy(
    changes.filter(({ type }) => type === 'delete'),
    ({ key }) => key,
  );
  // `node revoke` deletes the marker of an instance that is still registered, and then the instance.
  const wasRegistered = ({ change }: Step): boolean =>
    change.key.startsWith(MARKERS_PREFIX) &&
    roots
      .flatMap((root) => deletions.get(root + change.key.slice(MARKERS_PREFIX.length)) ?? [])
      .some((deletion) => deletion.revision >= change.revision && areClose(deletion, change));
  const commands: Step[][] = [];
  const latest = new Map<string, Step[]>();
  for (const step of changes.flatMap((change) => readStep(change) ?? [])) {
    if (wasRegistered(step)) continue;
    const { name, reason } = step.change.author;
    const id = JSON.stringify([step.service, name, reason]);
    const steps = latest.get(id) ?? [];
    const last = steps.at(-1);
    if (last?.instance !== undefined && areClose(last.change, step.change)) steps.push(step);
    else {
      const command = [step];
      commands.push(command);
      latest.set(id, command);
    }
  }
  return commands.filter((steps) => steps.some(isConclusive)).flatMap(toEvent);
}

function readStep(change: TimelineChange): Step | undefined {
  const { key, type, author, before = '' } = change;
  if (type === 'put') {
    const name = key.startsWith(MARKERS_PREFIX) ? toKeyText(key.slice(MARKERS_PREFIX.length)) : '';
    return /^[^/]+\/$/.test(name) ? { change, service: name.slice(0, -1) } : undefined;
  }
  if (author.isExpiry || !isUserChange('', author)) return undefined;
  const isCrash = key.startsWith(FAILURES_PREFIX) && parseFailureRecord(before)?.exited === true;
  const instance = parseInstanceKey(key, isCrash ? FAILURES_PREFIX : MARKERS_PREFIX);
  return instance && { change, service: instance.name, instance };
}

/** An application also deletes markers under its own name, but gives no reason. */
const isConclusive = ({ change, instance }: Step): boolean =>
  instance === undefined || change.key.startsWith(FAILURES_PREFIX) || change.author.reason !== '';

function toEvent(steps: readonly Step[]): TimelineEvent[] {
  const [first, ...rest] = steps;
  if (first === undefined) return [];
  const byId = new Map(steps.flatMap(({ instance }) => (instance === undefined ? [] : [[instance.id, instance]])));
  const kind = steps.at(-1)?.instance === undefined ? 'service-forgotten' : 'instances-forgotten';
  const event = createEvent(kind, first.change, { service: first.service, instances: [...byId.values()] });
  return [{ ...event, laterWrites: rest.map(({ change }) => change) }];
}
