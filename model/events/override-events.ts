/** Derives drains, resumes and weight changes from the overrides and drain records that one transaction wrote. */
import { InvalidRecord } from '../invalid-record.ts';
import { parseObjectOrEmpty } from '../json.ts';
import { DRAINS_PREFIX } from '../services/drain-record.ts';
import { isNodeDrainRecord, parseNodeDrainKey } from '../services/node-drain.ts';
import { OVERRIDES_PREFIX, type Override, parseOverride } from '../services/override.ts';
import { createEvent, joinInstances, type TimelineChange, parseInstanceKey, type TimelineEvent } from './event.ts';

export function listOverrideEvents(transaction: readonly TimelineChange[]): TimelineEvent[] {
  const steps = transaction.flatMap(readOverride);
  const nodeEvents = transaction.flatMap((change) => {
    const node = parseNodeDrainKey(change.key);
    if (node === undefined) return [];
    const kind = isNodeDrainRecord(change.after ?? '') ? 'node-drained' : 'node-resumed';
    return createEvent(kind, change, { nodes: [node], instances: steps.flatMap(({ instances = [] }) => instances) });
  });
  if (nodeEvents.length > 0) return nodeEvents;
  const events = steps.length > 0 ? steps : transaction.flatMap(readAddedDrain);
  return joinInstances(events, ({ kind, weight, detail }) => [kind, weight, detail]);
}

function readOverride(change: TimelineChange): TimelineEvent[] {
  const instance = parseInstanceKey(change.key, OVERRIDES_PREFIX);
  if (instance === undefined) return [];
  const instances = [instance];
  const [stored, after] = [parseOverride(change.before ?? '{}'), parseOverride(change.after ?? '{}')];
  if (after instanceof InvalidRecord)
    return [createEvent('override-invalid', change, { instances, detail: after.reason })];
  const before: Override = stored instanceof InvalidRecord ? {} : stored;
  const { state, weight } = after;
  const events: TimelineEvent[] = [];
  if (state !== before.state)
    events.push(createEvent(state === 'draining' ? 'drained' : (state ?? 'resumed'), change, { instances }));
  if (weight !== before.weight) {
    const fields = weight === undefined ? { instances } : { instances, weight };
    events.push(createEvent(weight === undefined ? 'weight-reset' : 'weight-set', change, fields));
  }
  return events;
}

/** Draining an instance that is already out of service changes only its drain record. */
function readAddedDrain(change: TimelineChange): TimelineEvent[] {
  const instance = parseInstanceKey(change.key, DRAINS_PREFIX);
  const [before, after] = [change.before, change.after].map((value) => parseObjectOrEmpty(value ?? '').service);
  return instance && after === true && before !== true
    ? [createEvent('drained', change, { instances: [instance] })]
    : [];
}
