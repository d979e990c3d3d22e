/** All current problems as sentences, the most serious first. */

import { computed, signal } from '@preact/signals';
import type { NodeStatus } from '../../model/fleet/node-status.ts';
import { hasOnlyZeroWeights } from '../../model/fleet/service-status.ts';
import { type Bytes, fromText } from '../store/bytes.ts';
import type { Cluster, ClusterMember } from '../store/cluster.ts';
import { withRefCount } from '../store/ref-count.ts';
import { formatList, pluralize, t } from '../text/text.ts';
import { watchChanges } from './changes.ts';
import { files, followFiles, getFileName, type RenderedFile } from './files.ts';
import { cluster, watchMembers } from './members.ts';
import { buildPhrase, formatPastTime, type Phrase, type PhraseValues, toPlainText } from './phrase.ts';
import {
  countByState,
  countUnreachable,
  type FleetService,
  isFlapping,
  nodes,
  services,
  watchServices,
} from './services.ts';
import { describeError, describeFailedCheck, describeFileFailure, describeStaleness } from './summaries.ts';

export type ProblemKind = 'store' | 'node' | 'service' | 'rollout' | 'file';

export interface FleetProblem {
  readonly kind: ProblemKind;
  /** `bad` means that something is broken. `warn` means that it is degraded. */
  readonly level: 'bad' | 'warn';
  /** The node, service, file path, rollout prefix or member. '' for the whole cluster. */
  readonly subject: string;
  /** Unix milliseconds, or undefined if unknown. */
  readonly since: number | undefined;
  /** Short form for the tab title, such as `geo-lookup is down`. */
  readonly title: string;
  /** The full sentence, including the time. The last segment is the period. */
  readonly sentence: Phrase;
  /** The check or application output, or '' if unknown. */
  readonly why: string;
  /** Replaces the instance counts and `why` in the overview's diagram. */
  readonly summary?: string;
  /** Route arguments: the screen and the item to open. */
  readonly link: readonly [screen: string, chosen?: Bytes];
}

export interface FleetSnapshot {
  readonly cluster: Pick<Cluster, 'members' | 'alarms' | 'quorum'> | undefined;
  readonly nodes: readonly NodeStatus[];
  readonly services: readonly FleetService[];
  readonly files: readonly RenderedFile[];
  readonly deferredProblems: readonly FleetProblem[];
}

/** Set by deferred-problems.ts. */
export const deferredProblems = signal<readonly FleetProblem[]>([]);

export const problems = computed(() =>
  findProblems({
    cluster: cluster.value,
    nodes: nodes.value,
    services: services.value,
    files: files.value,
    deferredProblems: deferredProblems.value,
  }),
);

/** Watches all the data that problems are derived from. All screens share one subscription. */
export const watchFleet = withRefCount(() => {
  const stops = [watchMembers(), watchServices(), followFiles(), watchChanges()];
  return () => {
    for (const stop of stops) stop();
  };
});

const KINDS: readonly ProblemKind[] = ['store', 'node', 'service', 'rollout', 'file'];

export function findProblems(snapshot: FleetSnapshot): FleetProblem[] {
  const found = [
    ...findClusterProblems(snapshot),
    ...snapshot.nodes.flatMap((node) => findNodeProblem(node) ?? []),
    ...snapshot.services.flatMap((service) => findServiceProblem(service) ?? []),
    ...snapshot.files.flatMap((file) => findFileProblem(file) ?? []),
    ...snapshot.deferredProblems,
  ];
  const rank = ({ level, kind }: FleetProblem) => (level === 'bad' ? 0 : KINDS.length) + KINDS.indexOf(kind);
  return found.sort((a, b) => rank(a) - rank(b) || (a.since ?? 0) - (b.since ?? 0));
}

/**
 * Builds a title and sentence from two templates, without and with the time: `*{name} is down*`, `*{name} is down*
 * since {time}`.
 */
function buildHeadline(plainText: string, withTime: string, values: PhraseValues, since: number | undefined) {
  const title = toPlainText(buildPhrase(plainText, values));
  return {
    title,
    sentence:
      since === undefined
        ? buildPhrase(plainText, values)
        : buildPhrase(withTime, { ...values, time: formatPastTime(since) }),
  };
}

export const withPeriod = (sentence: Phrase): Phrase => [...sentence, { text: t('.'), marked: false }];

function findClusterProblems({ cluster: found }: FleetSnapshot): FleetProblem[] {
  if (found === undefined) return [];
  const common = { kind: 'store', link: ['overview', 'store'] } as const;
  const { accepts, voters, answering, needed, since: stuckSince } = found.quorum;
  if (!accepts) {
    const since = stuckSince ?? undefined;
    const { title, sentence } = buildHeadline(
      t('*Cluster has lost quorum*'),
      t('*Cluster has had no quorum* since {time}'),
      {},
      since,
    );
    const tail = buildPhrase(
      answering === 1 ? t(': only 1 of {all} members is reachable') : t(': only {n} of {all} members are reachable'),
      { n: answering, all: voters },
    );
    const unreachable = found.members.filter(({ role, reachable }) => role !== 'learner' && !reachable);
    const why = `${describeQuorumRecovery(unreachable, needed - answering)} ${t('Services and proxies keep their current configuration, but registrations and writes fail.')}`;
    return [{ ...common, level: 'bad', subject: '', since, title, sentence: withPeriod([...sentence, ...tail]), why }];
  }
  const alarms = found.alarms.map((alarm): FleetProblem => {
    const isFull = alarm.includes('NOSPACE');
    const title = isFull ? t('Storage quota exceeded') : t('Data is inconsistent across members');
    const why = isFull ? t('Only reads and deletes are accepted until you free up space.') : alarm;
    const sentence = withPeriod([{ text: title, marked: true }]);
    return { ...common, level: 'bad', subject: '', since: undefined, title, sentence, why };
  });
  const memberProblems = found.members
    .filter(({ reachable }) => !reachable)
    .map((member): FleetProblem => {
      const name = member.name || member.id;
      const since = member.silentSince ?? undefined;
      const { title, sentence } = buildHeadline(
        t('*{name} is unreachable*'),
        t('*{name} has been unreachable* since {time}'),
        { name },
        since,
      );
      const why = t('The cluster still has quorum: {n} of {all} members are reachable ({needed} required).', {
        n: answering,
        all: voters,
        needed,
      });
      return { ...common, level: 'warn', subject: name, since, title, sentence: withPeriod(sentence), why };
    });
  return [...alarms, ...memberProblems];
}

/** `n` is the number of unreachable members that must come back to restore quorum. */
function describeQuorumRecovery(unreachable: readonly ClusterMember[], n: number): string {
  if (n <= 0) return t('The reachable members have not elected a leader.');
  const names = unreachable.map(({ name, id }) => name || id);
  if (n === names.length) return t('Start {names} to restore quorum.', { names: names.join(', ') });
  return t('Start {n} of these members to restore quorum: {names}.', { n, names: names.join(', ') });
}

function findNodeProblem({ name, state, hadInstances, stale, processes }: NodeStatus): FleetProblem | undefined {
  const common = { kind: 'node', subject: name, link: ['nodes', fromText(name)], since: undefined } as const;
  if (state === 'unreachable') {
    const sentence = buildPhrase(t('*Node {name} is unreachable*'), { name });
    const why = [
      ...(hadInstances === 0 ? [] : [pluralize(hadInstances, 'It had {n} instance.', 'It had {n} instances.')]),
      ...(processes.some((process) => process.role === 'renderer' && process.state === state)
        ? [t('Its files may be out of date.')]
        : []),
    ].join(' ');
    return { ...common, level: 'bad', title: toPlainText(sentence), sentence: withPeriod(sentence), why };
  }
  if (stale.length === 0) return undefined;
  const sentence = buildPhrase(t('*{name} is serving stale data*'), { name });
  const why = stale.map(describeStaleness).join(' ');
  return { ...common, level: 'warn', title: toPlainText(sentence), sentence: withPeriod(sentence), why };
}

/** Maximum number of nodes named in a sentence. */
const NODES_MAX = 3;

export function formatNodeNames(names: readonly string[]): string {
  const all = [...new Set(names)];
  return all.length <= NODES_MAX
    ? formatList(all)
    : `${all.slice(0, NODES_MAX).join(t(', '))} ${t('and {n} more', { n: all.length - NODES_MAX })}`;
}

type ProblemSummary = Pick<FleetProblem, 'level' | 'since' | 'title' | 'sentence' | 'why'>;

/** Describes the instances that expired, if there are any. */
function describeExpiry(service: FleetService): ProblemSummary | undefined {
  const { name, instances, lost, healthy, total } = service;
  const held = instances.filter(({ state }) => state === 'held');
  if (held.length > 0) {
    const since = held[0]!.since;
    const { title, sentence } = buildHeadline(
      t('*{name} is held*'),
      t('*{name} has been held* since {time}'),
      { name },
      since,
    );
    const why = t('{n} of {all} instances expired, but still receive traffic from {nodes}.', {
      n: held.length,
      all: total,
      nodes: formatNodeNames(held.flatMap(({ heldBy }) => heldBy)),
    });
    return { level: 'bad', since, title, sentence: withPeriod(sentence), why };
  }
  const n = countUnreachable(service);
  if (n === 0) return undefined;
  const text = healthy === 0 ? t('*{name} has no healthy instances*') : t('*{name} has lost {n} of {all} instances*');
  const sentence = buildPhrase(text, { name, n, all: total });
  const names = [...instances.filter(({ state }) => state === 'expired'), ...lost].flatMap(({ node }) => node ?? []);
  const why = names.length === 0 ? '' : t('Registrations from {nodes} expired.', { nodes: formatNodeNames(names) });
  return {
    level: healthy === 0 ? 'bad' : 'warn',
    since: undefined,
    title: toPlainText(sentence),
    sentence: withPeriod(sentence),
    why,
  };
}

function findServiceProblem(service: FleetService): FleetProblem | undefined {
  const { name, instances, total, goneAt, usedBy } = service;
  const common = {
    kind: 'service',
    subject: name,
    link: ['services', fromText(name)],
  } as const;
  if (total === 0) {
    const { title, sentence } = buildHeadline(
      t('*{name} has no instances*'),
      t('*{name} has had no instances* since {time}'),
      { name },
      goneAt,
    );
    const why = usedBy.length === 0 ? '' : t('Templates on {nodes} use it.', { nodes: formatNodeNames(usedBy) });
    return { ...common, level: 'bad', since: goneAt, title, sentence: withPeriod(sentence), why };
  }
  if (hasOnlyZeroWeights(instances)) {
    const sentence = buildPhrase(t('*{name} receives no traffic*'), { name });
    return {
      ...common,
      level: 'bad',
      since: undefined,
      title: toPlainText(sentence),
      sentence: withPeriod(sentence),
      why: t('All weights are 0.'),
    };
  }
  const failing = instances.filter(({ state }) => state === 'failing');
  const expiry = describeExpiry(service);
  if (expiry !== undefined && (failing.length === 0 || countByState(service, 'held') > 0))
    return { ...common, ...expiry };
  const summary = failing.length === 0 ? describeWarning(service) : describeFailing(service, failing);
  return summary && { ...common, ...summary };
}

function describeWarning({ name, instances }: FleetService): ProblemSummary | undefined {
  const [error] = instances.flatMap(({ errors }) => errors);
  if (error === undefined && !instances.some(isFlapping)) return undefined;
  const sentence = buildPhrase(error ? t('*{name} has an invalid record*') : t('*{name} is flapping*'), { name });
  const why = error ? describeError(error) : '';
  return { level: 'warn', since: undefined, title: toPlainText(sentence), sentence: withPeriod(sentence), why };
}

function describeFailing(service: FleetService, failing: FleetService['instances']): ProblemSummary {
  const { name, instances, total } = service;
  const times = failing.flatMap(({ since }) => since ?? []);
  const since = times.length === 0 ? undefined : Math.min(...times);
  const isDown = !instances.some(({ state }) => state === 'up');
  const values = { name, n: failing.length, all: total };
  const { title, sentence } = buildHeadline(...selectServiceMessages(isDown, failing.length), values, since);
  return {
    level: isDown ? 'bad' : 'warn',
    since,
    title,
    sentence: withPeriod(sentence),
    why: describeServiceFailure(service),
  };
}

function selectServiceMessages(isDown: boolean, failing: number): [plain: string, withTime: string] {
  if (isDown) return [t('*{name} is down*'), t('*{name} has been down* since {time}')];
  return failing === 1
    ? [
        t('*1 of {all} {name} instances is unhealthy*'),
        t('*1 of {all} {name} instances has been unhealthy* since {time}'),
      ]
    : [
        t('*{n} of {all} {name} instances are unhealthy*'),
        t('*{n} of {all} {name} instances have been unhealthy* since {time}'),
      ];
}

/** Returns the most common check output among the failing instances. */
export function describeServiceFailure({ instances }: FleetService): string {
  const counts = new Map<string, number>();
  for (const { checks } of instances) {
    const [first] = checks;
    if (first === undefined) continue;
    const text = describeFailedCheck(first);
    counts.set(text, (counts.get(text) ?? 0) + 1);
  }
  return [...counts].sort(([, a], [, b]) => b - a)[0]?.[0] ?? '';
}

/** Strips the `@host` suffix from an author name. */
export const formatAuthorName = (author: string): string => author.replace(/(?<=.)@.*$/, '');

function findFileProblem(file: RenderedFile): FleetProblem | undefined {
  const { host, path, state, since, refused, writtenAt } = file;
  if (state === 'ok' || state === 'waiting') return undefined;
  const common = { kind: 'file', subject: path, link: ['files', file.id] } as const;
  const values = { file: getFileName(file), host };
  if (state !== 'failed') {
    const text = {
      differs: t('*{file} on {host} differs from the rendered output*'),
      missing: t('*{file} on {host} is missing*'),
      unreadable: t('*The status of {file} on {host} is unreadable*'),
    };
    const sentence = buildPhrase(text[state], values);
    return {
      ...common,
      level: 'warn',
      since: undefined,
      title: toPlainText(sentence),
      sentence: withPeriod(sentence),
      why: '',
    };
  }
  const isWritten = refused?.step === 'reload';
  const { title, sentence } = isWritten
    ? buildHeadline(
        t('*{host} failed to reload {file}*'),
        t('*{host} has been failing to reload {file}* since {time}'),
        values,
        since,
      )
    : buildHeadline(
        t('*{file} on {host} failed to update*'),
        t('*{file} on {host} has been failing to update* since {time}'),
        values,
        since,
      );
  const tail =
    writtenAt === undefined || isWritten
      ? []
      : buildPhrase(t('. The version from {before} is still active'), { before: formatPastTime(writtenAt) });
  return {
    ...common,
    level: 'bad',
    since,
    title,
    sentence: withPeriod([...sentence, ...tail]),
    why: describeFileFailure(file),
  };
}

export const formatMoreProblems = (n: number): string => pluralize(n, '{n} more problem', '{n} more problems');
