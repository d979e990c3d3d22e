/**
 * Finds the services that stand out, describes each in one sentence, and summarizes what the rest have in common. A
 * trait that most services share is not reported: on a single host, for example, every service has one instance.
 */

import type { InstanceStatus } from '../../../model/fleet/instance-status.ts';
import { computed } from '@preact/signals';
import { type ServiceStatus, hasOnlyZeroWeights } from '../../../model/fleet/service-status.ts';
import type { Finding } from '../../../model/traffic/records.ts';
import { buildPhrase, formatPastTime, type Phrase } from '../../fleet/phrase.ts';
import type { FleetProblem } from '../../fleet/problem-text.ts';
import { formatAuthorName, problems } from '../../fleet/problems.ts';
import { countByState, countUnreachable, services } from '../../fleet/services.ts';
import { findingsByService } from '../../fleet/traffic.ts';
import { summarizeFindings } from '../../fleet/traffic-problems.ts';
import type { ChangeAuthor } from '../../store/author.ts';
import { t } from '../../text/text.ts';
import { summarizeFailures } from './check-summary.ts';
import { getInstanceLabel } from './instance-label.ts';

/** In display order. */
const KINDS = [
  'down',
  'gone',
  'weightless',
  'held',
  'requests',
  'fails',
  'expired',
  'routes',
  'invalid',
  'pending',
  'out',
  'starts',
  'release',
  'weight',
  'zone',
  'single',
] as const;
type Kind = (typeof KINDS)[number];

/** Kinds that indicate a deliberate or harmless difference in a healthy service. */
const BENIGN_KINDS: readonly Kind[] = ['release', 'weight', 'zone', 'single'];
export const isHealthy = ({ kind }: Outlier): boolean => BENIGN_KINDS.includes(kind);

/** Returns the `release` attribute, falling back to `version`. */
export const getInstanceVersion = ({ attrs }: InstanceStatus): string | undefined => attrs.release ?? attrs.version;

export interface Outlier {
  readonly service: ServiceStatus;
  readonly kind: Kind;
  /** Set for the kind `requests`. */
  readonly findings?: readonly Finding[];
  /** Set for the kind `routes`. */
  readonly title?: string;
}

export interface ClassifiedServices {
  readonly unlike: readonly Outlier[];
  readonly alike: readonly ServiceStatus[];
}

interface Traits {
  /** The service's problem, or the way in which its instances differ. */
  readonly kind: Kind | undefined;
  readonly hasSingleInstance: boolean;
  /** Undefined if no instance declares a zone. */
  readonly zoneCount: number | undefined;
}

/** Classification of all services, computed once and shared by the screen and its list. */
export const classifiedServices = computed(() =>
  classifyServices(services.value, findingsByService.value, problems.value),
);

/** Keyed by identity: any change to a service produces a new object. */
const traitsCache = new WeakMap<ServiceStatus, Traits>();

export function classifyServices(
  found: readonly ServiceStatus[],
  failing: ReadonlyMap<string, readonly Finding[]> = new Map(),
  listed: readonly FleetProblem[] = [],
): ClassifiedServices {
  const titles = new Map(
    listed.toReversed().flatMap(({ kind, subject, title }) => (kind === 'service' ? [[subject, title]] : [])),
  );
  const all = found.map((service) => ({ service, traits: getTraits(service) }));
  const isRare = (test: (traits: Traits) => boolean, among: (traits: Traits) => boolean = () => true) => {
    const group = all.filter(({ traits }) => among(traits));
    return 2 * group.filter(({ traits }) => test(traits)).length < group.length;
  };
  const isSpread = ({ hasSingleInstance, zoneCount }: Traits) => !hasSingleInstance && zoneCount !== undefined;
  const isSingleRare = isRare(({ hasSingleInstance }) => hasSingleInstance);
  const isOneZoneRare = isRare(({ zoneCount }) => zoneCount === 1, isSpread);
  const unlike: Outlier[] = [];
  const alike: ServiceStatus[] = [];
  for (const { service, traits } of all) {
    const { kind, hasSingleInstance: isSingle, zoneCount: zones } = traits;
    const other =
      isSingleRare && isSingle ? 'single' : isOneZoneRare && isSpread(traits) && zones === 1 ? 'zone' : undefined;
    const found = kind ?? other;
    const findings = failing.get(service.name);
    const title = titles.get(service.name);
    const isWorseThan = (limit: Kind) => found !== undefined && KINDS.indexOf(found) < KINDS.indexOf(limit);
    if (findings !== undefined && !isWorseThan('requests')) unlike.push({ service, kind: 'requests', findings });
    // Any listed problem that the instances do not show concerns a route or its certificate.
    else if (title !== undefined && !isWorseThan('pending')) unlike.push({ service, kind: 'routes', title });
    else if (found === undefined) alike.push(service);
    else unlike.push({ service, kind: found });
  }
  return { unlike: unlike.sort((a, b) => KINDS.indexOf(a.kind) - KINDS.indexOf(b.kind)), alike };
}

function getTraits(service: ServiceStatus): Traits {
  let traits = traitsCache.get(service);
  if (traits === undefined) {
    const { instances } = service;
    const zones = new Set(instances.flatMap(({ zone }) => zone ?? [])).size;
    traits = {
      kind: findOutlierKind(service),
      hasSingleInstance: instances.length === 1,
      zoneCount: zones === 0 ? undefined : zones,
    };
    traitsCache.set(service, traits);
  }
  return traits;
}

function findOutlierKind(service: ServiceStatus): Kind | undefined {
  const { instances, total } = service;
  if (total === 0) return 'gone';
  const has = (...states: readonly string[]) => instances.some(({ state }) => states.includes(state));
  if (hasOnlyZeroWeights(instances)) return 'weightless';
  if (has('held')) return 'held';
  if (has('failing')) return has('up') ? 'fails' : 'down';
  if (countUnreachable(service) > 0) return 'expired';
  if (instances.some(({ errors }) => errors.length > 0)) return 'invalid';
  if (instances.some(({ isOverridePending }) => isOverridePending)) return 'pending';
  if (has('draining', 'maintenance')) return 'out';
  if (has('starting')) return 'starts';
  if (groupInstances(instances, getInstanceVersion).length > 1) return 'release';
  return groupInstances(instances, ({ weight }) => weight).length > 1 ? 'weight' : undefined;
}

interface Group<T> {
  readonly value: T;
  readonly instances: readonly InstanceStatus[];
}

/** Groups instances by the value that `pick` returns. Groups are sorted by size, smallest first, and then by value. */
function groupInstances<T extends string | number>(
  instances: readonly InstanceStatus[],
  pick: (instance: InstanceStatus) => T | undefined,
): Group<T>[] {
  const groups = new Map<T, InstanceStatus[]>();
  for (const instance of instances) {
    const value = pick(instance);
    if (value === undefined) continue;
    const group = groups.get(value);
    if (group === undefined) groups.set(value, [instance]);
    else group.push(instance);
  }
  return [...groups]
    .map(([value, found]) => ({ value, instances: found }))
    .sort((a, b) => a.instances.length - b.instances.length || (a.value < b.value ? -1 : 1));
}

/** `authors` identifies who took each instance out of service, keyed by `<name>/<id>`. */
export function describeOutlier(
  { service, kind, findings = [], title = '' }: Outlier,
  authors: ReadonlyMap<string, ChangeAuthor>,
): Phrase {
  const { instances, total: all } = service;
  switch (kind) {
    case 'gone':
      return buildPhrase(t('*No instances*'));
    case 'weightless':
      return buildPhrase(t('*All weights are 0*'));
    case 'down':
    case 'fails':
      return describeFailingInstances(service, kind === 'down');
    case 'held':
      return buildPhrase(t('*{n} of {all} held*'), { n: countByState(service, 'held'), all });
    case 'requests':
      return [{ text: summarizeFindings(findings), marked: true }];
    case 'expired':
      return buildPhrase(t('*{n} of {all} expired*'), { n: countUnreachable(service), all });
    case 'invalid':
      return buildPhrase(t('Invalid record'));
    case 'pending':
      return buildPhrase(t('Override not applied: still receiving traffic'));
    case 'routes':
      return [{ text: title, marked: true }];
    case 'out':
      return describeOutOfService(service, authors);
    case 'starts':
      return buildPhrase(t('{n} of {all} starting'), {
        n: instances.filter(({ state }) => state === 'starting').length,
        all,
      });
    case 'release':
      return describeGroups(groupInstances(instances, getInstanceVersion), all, [
        t('{n} of {all} on version {one}, the rest on {other}'),
        t('Mixed versions: {list}'),
      ]);
    case 'weight':
      return describeWeights(service);
    case 'zone':
      return buildPhrase(t('All {all} instances are in zone {zone}'), {
        all,
        zone: instances.find(({ zone }) => zone)?.zone ?? '',
      });
    case 'single':
      return buildPhrase(t('Only one instance'));
  }
}

function describeFailingInstances({ instances, total }: ServiceStatus, isDown: boolean): Phrase {
  const failed = instances.filter(({ state }) => state === 'failing');
  const times = failed.flatMap(({ since }) => since ?? []);
  const values = {
    n: failed.length,
    all: total,
    time: times.length === 0 ? '' : formatPastTime(Math.min(...times)),
  };
  const texts = isDown
    ? [t('*Down*'), t('*Down since {time}*')]
    : [t('*{n} of {all} unhealthy*'), t('*{n} of {all} unhealthy* since {time}')];
  const summary = summarizeFailures(failed);
  const sentence = buildPhrase(texts[times.length === 0 ? 0 : 1]!, values);
  return summary === '' ? sentence : [...sentence, { text: `${t(', ')}${summary}`, marked: false }];
}

function describeOutOfService({ name, instances }: ServiceStatus, authors: ReadonlyMap<string, ChangeAuthor>): Phrase {
  const out = instances.filter(({ state }) => state === 'draining' || state === 'maintenance');
  const values = { n: out.length, all: instances.length };
  const paused = out.filter(({ state }) => state === 'maintenance').length;
  if (paused > 0 && paused < out.length)
    return buildPhrase(t('{n} of {all} drained, {paused} in maintenance'), {
      ...values,
      n: out.length - paused,
      paused,
    });
  const start = buildPhrase(paused > 0 ? t('{n} of {all} in maintenance') : t('{n} of {all} drained'), values);
  const by = out.flatMap(({ id }) => authors.get(`${name}/${id}`) ?? [])[0];
  if (by === undefined) return start;
  const who = { who: formatAuthorName(by.name), time: formatPastTime(by.time.getTime()) };
  const when = by.name === '' ? buildPhrase(t(' since {time}'), who) : buildPhrase(t(' since {time} ({who})'), who);
  return [...start, ...when, ...(by.reason === '' ? [] : buildPhrase(t(': “{reason}”'), { reason: by.reason }))];
}

function describeWeights({ instances }: ServiceStatus): Phrase {
  const groups = groupInstances(instances, ({ weight }) => weight);
  const [small, large] = groups;
  const [only] = small!.instances;
  if (groups.length === 2 && small!.instances.length === 1 && only!.node !== undefined) {
    const values = { host: getInstanceLabel(only!, instances), one: small!.value, other: large!.value };
    return buildPhrase(t('Weight {one} on {host}, {other} elsewhere'), values);
  }
  return describeGroups(groups, instances.length, [
    t('{n} of {all} at weight {one}, the rest at {other}'),
    t('Mixed weights: {list}'),
  ]);
}

/** `texts` holds one message for exactly two groups and one for more than two. */
function describeGroups(
  groups: readonly Group<string | number>[],
  all: number,
  texts: readonly [string, string],
): Phrase {
  const [small, large] = groups;
  if (groups.length > 2) return buildPhrase(texts[1], { list: groups.map(({ value }) => value).join(t(', ')) });
  return buildPhrase(texts[0], { n: small!.instances.length, all, one: small!.value, other: large!.value });
}

/** Lists the traits shared by all non-outlier services, such as `each in at least 2 zones` and `weight 10`. */
export function listCommonTraits(alike: readonly ServiceStatus[]): string[] {
  const found: string[] = [];
  const zones = Math.min(...alike.map((service) => getTraits(service).zoneCount ?? 0));
  if (zones > 1) found.push(t('each in at least {n} zones', { n: zones }));
  const weight = alike[0]?.instances[0]?.weight;
  const isCommon = alike.every(({ instances }) => instances.every((instance) => instance.weight === weight));
  if (weight !== undefined && isCommon) found.push(t('weight {n}', { n: weight }));
  return found;
}
