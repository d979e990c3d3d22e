/** Describes events in words. The console translates the same sentences. */
import type { EventInstance, EventKind, TimelineEvent } from './event.ts';

export const EVENT_TEXTS: Readonly<Record<EventKind, string>> = {
  'instance-registered': '{instances} registered',
  'instance-starting': '{instances} started, not yet healthy',
  'instance-healthy': '{instances} became healthy',
  'instance-unhealthy': '{instances} became unhealthy',
  'instance-recovered': '{instances} recovered',
  'instance-withdrawn': '{instances} stopped taking traffic',
  'instance-returned': '{instances} returned to service',
  'instance-changed': '{instances} changed',
  'instance-stopped': '{instances} deregistered',
  'instance-crashed': '{instances} crashed',
  'instance-expired': 'Lost contact with {nodes}, so {instances} expired',
  'instance-left': '{instances} left',
  'instances-forgotten': 'Forgot {instances}, which had expired or crashed',
  'service-forgotten': 'Forgot all expired and crashed instances of {service}',
  drained: 'Drained {instances}',
  maintenance: 'Started maintenance of {instances}',
  resumed: 'Resumed {instances}',
  'weight-set': 'Set the weight of {instances} to {weight}',
  'weight-reset': 'Reset the weight of {instances}',
  'override-invalid': 'Wrote an invalid override for {instances}',
  'node-drained': 'Drained node {nodes}',
  'node-resumed': 'Resumed node {nodes}',
  'node-unreachable': 'Lost contact with an agent or renderer on {nodes}',
  'node-reachable': 'Regained contact with {nodes}',
  'release-published': 'Published release {release} of {subject}',
  'release-rolled-back': 'Rolled back {subject} to release {restored}, as release {release}',
  'canary-started': 'Started a canary of release {release} of {subject}',
  'canary-changed': 'Moved the canary of release {release} of {subject}',
  'canary-promoted': 'Promoted release {release} of {subject}',
  'canary-aborted': 'Aborted the canary of release {release} of {subject}',
  'rollout-paused': 'Paused the rollouts of {subject}',
  'rollout-resumed': 'Resumed the rollouts of {subject}',
  'rollout-restarted': 'Requested a rolling restart of {subject}',
  'rollout-halted': 'The rollout of {subject} halted',
  'analysis-accepted': 'Accepted the new instances of {service}',
  'analysis-rejected': 'Rejected the new instances of {service}',
  'analysis-not-judged': 'Did not judge the new instances of {service}',
  'finding-started': 'Requests to {service} at {subject} began to fail on {nodes}',
  'finding-ended': 'Failing requests to {service} at {subject} are no longer reported on {nodes}',
  'route-problem': 'Route {subject} of {service} has a problem on {nodes}',
  'route-recovered': 'Route {subject} of {service} became active on {nodes}',
  'route-emptied': 'Route {subject} of {service} has no instance in use on {nodes}',
  'route-removed': 'Route {subject} of {service} was removed on {nodes}',
  'route-moved': 'Moved route {subject} to {service}',
  'renderer-started': 'A renderer started on {nodes}',
  'renderer-stopped': 'A renderer stopped on {nodes}',
  'renderer-problem': 'The renderer of {subject} reported a problem on {nodes}',
  'file-failed': '{subject} failed to update on {nodes}',
  'file-recovered': '{subject} is up to date again on {nodes}',
  'certificate-issued': 'A certificate was issued for {subject}',
  'certificate-imported': 'Imported a certificate for {subject}',
  'certificate-deleted': 'Deleted the certificate for {subject}',
  'certificate-problem': 'Certificate problem for {subject} on {nodes}',
  'certificate-recovered': 'The certificate for {subject} became valid on {nodes}',
  'keys-created': 'Created {keys}',
  'keys-changed': 'Changed {keys}',
  'keys-deleted': 'Deleted {keys}',
};

/** The words that are inserted into those sentences. */
export const EVENT_PHRASES = {
  more: '{names} and {count} more',
  repeated: '{event}, {count} times',
  previousOwner: 'The route belonged to {service}',
  failedInstance: 'The requests had failed on {instances}',
  unknownNode: 'an agent or application',
} as const;

type Translate = (text: string, values: Readonly<Record<string, string>>) => string;

const fillIn: Translate = (text, values) => text.replace(/\{(\w+)\}/g, (all, name: string) => values[name] ?? all);

/** Limit on the names of each list in a sentence. */
const NAMES_MAX = 3;

function formatNames(names: readonly string[], translate: Translate): string {
  const shown = names.slice(0, NAMES_MAX).join(', ');
  const count = names.length - NAMES_MAX;
  return count > 0 ? translate(EVENT_PHRASES.more, { names: shown, count: String(count) }) : shown;
}

function formatInstances(instances: readonly EventInstance[], translate: Translate): string {
  // Proxy logs name an instance by its address, but a long list would drown in them.
  const hasRoom = instances.length <= NAMES_MAX;
  const labels = instances.map(({ name, id, address }) => `${name}/${id}${address && hasRoom ? ` (${address})` : ''}`);
  return formatNames(labels, translate);
}

export function describeEvent(event: TimelineEvent, translate = fillIn): string {
  const { kind, instances = [], nodes = [], keys = [], service = '', subject = '', repeats } = event;
  const text = translate(EVENT_TEXTS[kind], {
    instances: formatInstances(instances, translate),
    nodes: formatNames(nodes, translate) || translate(EVENT_PHRASES.unknownNode, {}),
    keys: formatNames(keys, translate),
    service,
    subject,
    release: String(event.release),
    restored: String(event.restored),
    weight: String(event.weight),
  });
  return repeats === undefined ? text : translate(EVENT_PHRASES.repeated, { event: text, count: String(repeats) });
}

/** Returns the line that explains the event, or ''. For a release, it names the changed keys. */
export function describeDetail(
  { kind, instances = [], detail, release, keys = [], subject = '', previousService }: TimelineEvent,
  translate = fillIn,
): string {
  if (kind === 'finding-ended' && instances.length > 0)
    return translate(EVENT_PHRASES.failedInstance, { instances: formatInstances(instances, translate) });
  if (previousService !== undefined) return translate(EVENT_PHRASES.previousOwner, { service: previousService });
  const names = release === undefined ? [] : keys.map((key) => key.slice(subject.length));
  return (
    detail ??
    (names.length === 0 ? '' : translate(EVENT_TEXTS['keys-changed'], { keys: formatNames(names, translate) }))
  );
}
