/** Whether a rendered file uses a service, and whether the live file reflects the store's current instances. */
import { type AppliedList, PUBLISHED_SERVICES_MAX, type PublishedTemplate } from '../renderer-report.ts';
import { DEFAULT_PREFIXES, INSTANCE_LAYOUTS, type InstanceRecord } from '../services/layout.ts';
import { digestInstances } from '../services/list-digest.ts';

const NOT_RENDERED = 'the file has not been rendered yet';

export type RenderedState =
  { readonly state: 'unused' | 'applied' } | { readonly state: 'pending' | 'failed'; readonly reason: string };

/**
 * `records` are the service's valid records in both layouts, before merging. A held instance that is still in the file,
 * or a delayed one that is not in it yet, keeps the state `pending`; if `removedIds` is given, only those instances do. The
 * report does not indicate whether its renderer is alive.
 */
export function computeRenderedState(
  report: PublishedTemplate,
  service: string,
  records: readonly InstanceRecord[],
  removedIds?: readonly string[],
): RenderedState {
  const { services, otherServices, servicesTruncated } = report;
  if (services === undefined) return computeUnreportedState(report, service);
  const listed = Object.hasOwn(services, service) ? services[service] : undefined;
  if (listed === undefined && servicesTruncated) {
    return toUnappliedState(report, `only the ${PUBLISHED_SERVICES_MAX} most recently changed services are reported`);
  }
  const applied = listed ?? otherServices;
  if (applied === undefined) return { state: 'unused' };
  const { held = [], heldTruncated, delayed = [] } = applied;
  const undelayed = records.filter(({ instance }) => !delayed.includes(instance.id));
  if (!isSameList(applied, undelayed))
    return toUnappliedState(report, 'the current instances have not been applied yet');
  const awaited = delayed.filter((id) => removedIds?.includes(id) ?? true);
  if (awaited.length > 0)
    return toUnappliedState(report, `new instances are delayed to limit reloads: ${awaited.join(', ')}`);
  const remaining = held.filter((id) => removedIds?.includes(id) ?? true);
  if (remaining.length === 0 && !heldTruncated) return { state: 'applied' };
  const named = remaining.length === 0 ? '' : `: ${remaining.join(', ')}${heldTruncated ? ' and more' : ''}`;
  return toUnappliedState(report, `the file still lists held instances${named}`);
}

/** The IDs of the unhealthy or drained instances that the file was rendered with. */
export function listUnusableIds({ services = {} }: PublishedTemplate, service: string): readonly string[] {
  return (Object.hasOwn(services, service) && services[service]?.unusable) || [];
}

export function isSameList(applied: AppliedList, records: readonly InstanceRecord[]): boolean {
  return INSTANCE_LAYOUTS.every((layout) => {
    const instances = records.filter((record) => record.layout === layout).map(({ instance }) => instance);
    return applied[layout] === undefined || applied[layout] === digestInstances(instances);
  });
}

function toUnappliedState({ state, error }: PublishedTemplate, reason: string): RenderedState {
  return state === 'failed' ? { state, reason: error ?? reason } : { state: 'pending', reason };
}

/** The template has not been rendered yet, or has only failed. */
function computeUnreportedState(report: PublishedTemplate, service: string): RenderedState {
  const { reads, prefixes, state, renderedAt } = report;
  if (state === 'waiting' && renderedAt === undefined) return toUnappliedState(report, NOT_RENDERED);
  const isRead = Object.values(DEFAULT_PREFIXES).some((root) => {
    const directory = `${root}/${service}/`;
    const overlaps = (path: string): boolean =>
      path.startsWith(directory) || directory.startsWith(path.endsWith('/') ? path : `${path}/`);
    return prefixes.some(overlaps) && (reads?.some(overlaps) ?? true);
  });
  if (!isRead) return { state: 'unused' };
  return toUnappliedState(report, NOT_RENDERED);
}
