/** Live copy of the shared fleet model (model/fleet/). A change rebuilds only the affected services. */
import { computed, effect, signal, untracked } from '@preact/signals';
import { buildFleet } from '../../model/fleet/fleet.ts';
import type { InstanceState, InstanceStatus } from '../../model/fleet/instance-status.ts';
import { DEFAULT_ROOTS, type FleetRecord, type InstancePart, parseFleetKey } from '../../model/fleet/records.ts';
import { buildInstances, type ServiceStatus } from '../../model/fleet/service-status.ts';
import { DEFAULT_PREFIXES } from '../../model/services/layout.ts';
import { createSetting } from '../preferences/settings.ts';
import { fromText, toLossyText } from '../store/bytes.ts';
import type { Pair } from '../store/keys.ts';
import { PairMirror } from '../store/mirror.ts';
import { mirror as overrides, watchOverrides } from '../store/overrides.ts';
import { withRefCount } from '../store/ref-count.ts';
import { templates } from '../store/templates.ts';
import { failures, markers, nodeRecords, PAGE_SIZE, watchRecords } from './records.ts';

const prefixesSetting = createSetting('services');
/** The prefixes under which the agent writes `<name>/<id>`. */
export const prefixes = signal<readonly string[]>(
  prefixesSetting.read()?.split(' ') ?? Object.values(DEFAULT_PREFIXES),
);
export const mirror = new PairMirror(PAGE_SIZE);

export function setPrefixes(text: string): void {
  const next = text.split(/[\s,]+/).filter((prefix) => prefix !== '');
  if (next.length === 0) return;
  prefixesSetting.write(next.join(' '));
  prefixes.value = next;
}

export const textRoots = computed(() => prefixes.value.map((prefix) => `${prefix.replace(/\/+$/, '')}/`));
export const roots = computed(() => textRoots.value.map(fromText));

/** Watches the services. Returns a function that stops watching. */
export const watchServices = withRefCount(() => {
  let stop = () => {};
  const stopPrefixes = effect(() => {
    const { value } = roots;
    stop();
    stop = untracked(() => mirror.watchReadable(value));
  });
  const others = [watchRecords(), watchOverrides()];
  return () => {
    stopPrefixes();
    stop();
    for (const each of others) each();
  };
});

type MirroredRecord = FleetRecord & { readonly created: number };

/** Parse cache, so that a change to one key re-parses only that key. */
const recordCache = new WeakMap<Pair, MirroredRecord | undefined>();

export function parseRecord(pair: Pair): MirroredRecord | undefined {
  if (!recordCache.has(pair)) {
    const stored = { key: toLossyText(pair.key), value: toLossyText(pair.value), lease: pair.lease };
    const record = parseFleetKey(stored, textRoots.peek());
    recordCache.set(pair, record && { ...record, created: pair.createRevision });
  }
  return recordCache.get(pair);
}

const MIRRORS = [mirror, failures, overrides, markers, nodeRecords];

/** Partial data would be misleading: every instance with a marker looks expired until its keys are read. */
export const isFleetLoading = computed(() => MIRRORS.some(({ state }) => state.value === 'reading'));

/**
 * Counts the layouts that the user may read for a service. Node records and markers also mention other teams' services.
 */
const countLayouts = (name: string): number =>
  roots.value.filter((root) => mirror.covers(root + fromText(`${name}/`))).length;

const isFullyRead = (name: string): boolean =>
  mirror.state.value !== 'failed' && countLayouts(name) === roots.value.length;

const sources = MIRRORS.map(({ pairs }) =>
  computed(() => [...pairs.value.values()].flatMap((pair) => parseRecord(pair) ?? [])),
);
const reports = computed(() =>
  templates.value.map(
    ({ key, node, report }): MirroredRecord => ({ kind: 'file', key, lease: '0', created: 0, node, record: report }),
  ),
);

interface CachedService {
  readonly parts: readonly InstancePart[];
  /** The service's holds, serialized for comparison. */
  readonly extras: string;
  readonly instances: InstanceStatus[];
}

let serviceCache = new Map<string, CachedService>();

export const fleetRecords = computed((): readonly MirroredRecord[] => {
  if (isFleetLoading.value) return [];
  const records = reports.value.concat(...sources.map(({ value }) => value));
  // Without the instance keys, markers alone cannot show which instances have expired.
  const isComplete = mirror.state.value === 'ready' && !mirror.isPartial;
  return isComplete ? records : records.filter((part) => part.kind !== 'marker' || isFullyRead(part.name));
});

export const fleet = computed(() => {
  const before = serviceCache;
  serviceCache = new Map();
  return buildFleet(fleetRecords.value, (name, parts, holds) => {
    const extras = JSON.stringify([...(holds ?? [])]);
    const known = before.get(name);
    const isSame =
      known?.extras === extras &&
      known.parts.length === parts.length &&
      parts.every((part, i) => part === known.parts[i]);
    const instances = isSame ? known.instances : buildInstances(name, parts, holds);
    serviceCache.set(name, { parts, extras, instances });
    return instances;
  });
});

export const nodes = computed(() => fleet.value.nodes);

let previousServices = new Map<string, ServiceStatus>();

/** Each service object keeps its identity until something in it changes. */
export const services = computed((): readonly ServiceStatus[] => {
  const next = new Map<string, ServiceStatus>();
  // Renderers use the default layouts, so only those can confirm that a service is missing.
  const seesDefaults = textRoots.value.some((root) => DEFAULT_ROOTS.includes(root));
  const isUnread = mirror.state.value === 'failed' && mirror.pairs.value.size === 0;
  for (const service of fleet.value.services) {
    const { name, instances, total } = service;
    // Before the first successful read, other records alone would make every service look down.
    if (isUnread || countLayouts(name) === 0) continue;
    const known = previousServices.get(name);
    if (total > 0) next.set(name, known?.instances === instances && known.total === total ? known : service);
    else if (seesDefaults && isFullyRead(name)) next.set(name, service);
  }
  previousServices = next;
  return [...next.values()];
});

export const countByState = ({ instances }: ServiceStatus, ...states: readonly InstanceState[]): number =>
  instances.filter(({ state }) => states.includes(state)).length;

/** Counts instances whose agent has stopped renewing them, whether or not a reader holds them. */
export const countUnreachable = (service: ServiceStatus): number =>
  countByState(service, 'expired', 'held') + service.total - service.instances.length;

/** Counts the tick marks that represent a service's instances. */
export function countTicks(service: ServiceStatus): { passing: number; failing: number; off: number } {
  const failing = countByState(service, 'failing') + countUnreachable(service);
  return { passing: service.healthy, failing, off: service.total - service.healthy - failing };
}
