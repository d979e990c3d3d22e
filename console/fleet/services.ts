/**
 * Live copy of the shared fleet model (model/fleet/). A change rebuilds only the affected services. Keeps a ten-minute
 * history of instance transitions and removals.
 */
import { computed, effect, signal, untracked } from '@preact/signals';
import { buildFleet } from '../../model/fleet/fleet.ts';
import type { InstanceState, InstanceStatus } from '../../model/fleet/instance-status.ts';
import { DEFAULT_ROOTS, type FleetRecord, type InstancePart, parseFleetKey } from '../../model/fleet/records.ts';
import { buildInstances, buildServiceStatus, type ServiceStatus } from '../../model/fleet/service-status.ts';
import { compareNames } from '../../model/grouping.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import { isUsable } from '../../model/services/catalog.ts';
import { DEFAULT_PREFIXES } from '../../model/services/layout.ts';
import { OVERRIDES_PREFIX } from '../../model/services/override.ts';
import { createSetting } from '../preferences/settings.ts';
import { fromText, toLossyText } from '../store/bytes.ts';
import type { Pair } from '../store/keys.ts';
import type { PairChange } from '../store/live.ts';
import { PairMirror } from '../store/mirror.ts';
import { mirror as overrides, parseEffectiveOverride, watchOverrides } from '../store/overrides.ts';
import { withRefCount } from '../store/ref-count.ts';
import { templates } from '../store/templates.ts';
import { failures, markers, nodeRecords, PAGE_SIZE, watchRecords } from './records.ts';

export interface FleetInstance extends InstanceStatus {
  /** Number of recent up/down transitions observed by this page. */
  readonly turns: number;
}

export interface FleetService extends ServiceStatus {
  readonly instances: readonly FleetInstance[];
  /**
   * When the last instance was removed. Undefined if instances remain, or if that happened before the console was
   * opened.
   */
  readonly goneAt?: number;
}

/** An instance is flapping if it has this many transitions within {@link WINDOW_MS}. */
const FLAPS_MIN = 4;
const WINDOW_MS = 10 * 60_000;
/** Interval for pruning old transitions. */
const PRUNE_INTERVAL_MS = 30_000;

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

const textRoots = computed(() => prefixes.value.map((prefix) => `${prefix.replace(/\/+$/, '')}/`));
export const roots = computed(() => textRoots.value.map(fromText));

/** Watches the services. Returns a function that stops watching. */
export const watchServices = withRefCount(() => {
  let stop = () => {};
  const stopPrefixes = effect(() => {
    const { value } = roots;
    stop();
    stop = untracked(() => mirror.watchReadable(value, recordTransitions));
  });
  const others = [watchRecords(), watchOverrides()];
  const timer = setInterval(pruneHistory, PRUNE_INTERVAL_MS);
  return () => {
    clearInterval(timer);
    stopPrefixes();
    stop();
    for (const each of others) each();
  };
});

/** Times at which each instance became usable or unusable, by key. An instance has one key per layout. */
const transitions = signal<ReadonlyMap<string, readonly number[]>>(new Map());
const removalTimes = signal<ReadonlyMap<string, number>>(new Map());

export const isFlapping = ({ turns: seen }: FleetInstance): boolean => seen >= FLAPS_MIN;

function recordTransitions(changes: readonly PairChange[]): void {
  const now = Date.now();
  const nextTransitions = new Map(transitions.peek());
  const nextRemovalTimes = new Map(removalTimes.peek());
  for (const { type, pair, previous } of changes) {
    const record = parseRecord(pair);
    if (record?.kind !== 'instance') continue;
    const isTransition = (type === 'put' && isUp(pair)) !== isUp(previous);
    // A drain is deliberate, and so is a restart during it.
    if (isDrained(record)) nextTransitions.delete(record.key);
    else if (isTransition) nextTransitions.set(record.key, [...(nextTransitions.get(record.key) ?? []), now]);
    if (type === 'delete') nextRemovalTimes.set(record.name, now);
  }
  transitions.value = nextTransitions;
  removalTimes.value = nextRemovalTimes;
}

function isDrained({ name, id }: InstancePart): boolean {
  const pair = overrides.pairs.peek().get(fromText(`${OVERRIDES_PREFIX}${name}/${id}`));
  return pair !== undefined && parseEffectiveOverride(pair.value).state !== undefined;
}

function isUp(pair: Pair | undefined): boolean {
  const part = pair && parseRecord(pair);
  return part?.kind === 'instance' && !(part.record instanceof InvalidRecord) && isUsable(part.record.instance);
}

function pruneHistory(): void {
  const from = Date.now() - WINDOW_MS;
  const recent = [...transitions.peek()].map(([name, times]) => [name, times.filter((at) => at > from)] as const);
  if (transitions.peek().size > 0) transitions.value = new Map(recent.filter(([, times]) => times.length > 0));
  if (removalTimes.peek().size > 0)
    removalTimes.value = new Map([...removalTimes.peek()].filter(([, at]) => at > from));
}

/** Parse cache, so that a change to one key re-parses only that key. */
const recordCache = new WeakMap<Pair, FleetRecord | undefined>();

export function parseRecord(pair: Pair): FleetRecord | undefined {
  let record = recordCache.get(pair);
  if (record === undefined && !recordCache.has(pair)) {
    record = parseFleetKey(
      { key: toLossyText(pair.key), value: toLossyText(pair.value), lease: pair.lease },
      textRoots.peek(),
    );
    recordCache.set(pair, record);
  }
  return record;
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
    ({ key, node, report }): FleetRecord => ({ kind: 'file', key, lease: '0', node, record: report }),
  ),
);

interface CachedService {
  readonly parts: readonly InstancePart[];
  /** The service's holds and transition count, serialized for comparison. */
  readonly extras: string;
  readonly instances: FleetInstance[];
}

let serviceCache = new Map<string, CachedService>();

const fleet = computed(() => {
  if (isFleetLoading.value) return buildFleet([]);
  const before = serviceCache;
  serviceCache = new Map();
  const seen = transitions.value;
  const countTransitions = (key: string) => seen.get(key)?.length ?? 0;
  const records = reports.value.concat(...sources.map(({ value }) => value));
  // Without the instance keys, markers alone cannot show which instances have expired.
  const isComplete = mirror.state.value === 'ready' && !mirror.isPartial;
  const usable = isComplete ? records : records.filter((part) => part.kind !== 'marker' || isFullyRead(part.name));
  return buildFleet(usable, (name, parts, holds) => {
    const totalTransitions = seen.size === 0 ? 0 : parts.reduce((sum, { key }) => sum + countTransitions(key), 0);
    const extras = JSON.stringify([totalTransitions, ...(holds ?? [])]);
    const known = before.get(name);
    const isSame =
      known?.extras === extras &&
      known.parts.length === parts.length &&
      parts.every((part, i) => part === known.parts[i]);
    const instances = isSame
      ? known.instances
      : buildInstances(name, parts, holds).map((instance) =>
          Object.assign(instance, { turns: Math.max(0, ...instance.keys.map(countTransitions)) }),
        );
    serviceCache.set(name, { parts, extras, instances });
    return instances;
  });
});

export const nodes = computed(() => fleet.value.nodes);

let previousServices = new Map<string, FleetService>();

/** Each service object keeps its identity until something in it changes. */
export const services = computed((): readonly FleetService[] => {
  const next = new Map<string, FleetService>();
  // Renderers use the default layouts, so only those can confirm that a service is missing.
  const seesDefaults = textRoots.value.some((root) => DEFAULT_ROOTS.includes(root));
  const isUnread = mirror.state.value === 'failed' && mirror.pairs.value.size === 0;
  for (const service of fleet.value.services as readonly FleetService[]) {
    const { name, instances, total } = service;
    // Before the first successful read, other records alone would make every service look down.
    if (isUnread || countLayouts(name) === 0) continue;
    const known = previousServices.get(name);
    if (total > 0) next.set(name, known?.instances === instances && known.total === total ? known : service);
    else if (seesDefaults && isFullyRead(name))
      next.set(name, { ...service, ...(removalTimes.value.has(name) && { goneAt: removalTimes.value.get(name)! }) });
  }
  const { size } = next;
  for (const [name, goneAt] of removalTimes.value) {
    if (next.has(name)) continue;
    const known = previousServices.get(name);
    next.set(name, known?.goneAt === goneAt ? known : { ...buildServiceStatus(name, []), instances: [], goneAt });
  }
  previousServices = next;
  const all = [...next.values()];
  return all.length === size ? all : all.sort((a, b) => compareNames(a.name, b.name));
});

export const countByState = ({ instances }: FleetService, ...states: readonly InstanceState[]): number =>
  instances.filter(({ state }) => states.includes(state)).length;

/** Counts instances whose agent has stopped renewing them, whether or not a reader holds them. */
export const countUnreachable = (service: FleetService): number =>
  countByState(service, 'expired', 'held') + service.total - service.instances.length;

/** Counts the tick marks that represent a service's instances. */
export function countTicks(service: FleetService): { passing: number; failing: number; off: number } {
  const failing = countByState(service, 'failing') + countUnreachable(service);
  return { passing: service.healthy, failing, off: service.total - service.healthy - failing };
}
