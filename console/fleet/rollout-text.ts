/** Explains why a rollout has stopped or an instance keeps crashing, in the same words on every screen. */
import { groupBy } from '../../model/grouping.ts';
import { type Cause, listCauses } from '../../model/rollout-status/causes.ts';
import type { Pause } from '../../model/rollouts/controls.ts';
import {
  findBlockedMember,
  type GroupProgress,
  hasRecovered,
  type ReportedHalt,
} from '../../model/rollouts/progress.ts';
import type { Crash, Shortage } from '../../model/rollouts/records.ts';
import { escapeInvisible } from '../store/bytes.ts';
import { formatList, pluralize, t } from '../text/text.ts';
import { buildPhrase, type Phrase } from './phrase.ts';

export interface Stop {
  readonly kind: 'halted' | 'paused' | 'blocked' | 'crashing';
  readonly headline: Phrase;
  /** Sentences, escaped for display. */
  readonly details: readonly string[];
  readonly causes: readonly Cause[];
  /** The prefix whose publishers can continue the rollout. */
  readonly owner: string;
}

export function explainStops(group: GroupProgress): Stop[] {
  // Instances usually crash with the same change, so its details appear once.
  const crashes = groupBy(group.crashes, (crash) => JSON.stringify(listCauses(crash)));
  return [
    ...group.halts.map((halt) => explainHalt(group, halt)),
    ...[...crashes.values()].map((same) => explainCrashes(group, same)),
    ...explainShortage(group),
  ];
}

export const describePause = ({ prefix, by }: Pause): string =>
  escapeInvisible(t('{name} paused {prefix}.', { name: by || t('An operator'), prefix }));

function explainHalt(group: GroupProgress, halt: ReportedHalt): Stop {
  const { pause, record } = halt;
  const causes = record === undefined ? [] : listCauses(record);
  const advice = hasRecovered(group, halt)
    ? [t('It has since failed with its previous values too, and is healthy with the new ones.')]
    : suggestUndo(causes);
  const headline =
    pause === undefined ? t('*The rollout of {name} is halted*') : t('*The rollout of {name} is paused*');
  return {
    kind: pause === undefined ? 'halted' : 'paused',
    headline: buildPhrase(headline, { name: escapeInvisible(group.group) }),
    details: [...(pause === undefined ? describeFailure(halt) : [describePause(pause)]), ...advice],
    causes,
    owner: pause?.prefix ?? group.prefix,
  };
}

function explainCrashes(group: GroupProgress, crashes: readonly Crash[]): Stop {
  const first = crashes[0]!;
  const causes = listCauses(first);
  const headline =
    crashes.length === 1
      ? buildPhrase(t('*{name} keeps crashing*'), { name: escapeInvisible(first.instance) })
      : buildPhrase(t('*Instances of {name} keep crashing*'), { name: escapeInvisible(group.group) });
  const details = [...describeFailure(first), ...suggestUndo(causes)];
  return { kind: 'crashing', headline, details, causes, owner: group.prefix };
}

function explainShortage(group: GroupProgress): Stop[] {
  const member = findBlockedMember(group);
  if (member === undefined) return [];
  const { required, serving, unavailable } = member.shortage;
  const absent = required - (group.members.length - 1);
  const awaited = [
    ...unavailable.map(describeUnavailable),
    ...(absent > 0
      ? [pluralize(absent, '{n} more instance to join or return', '{n} more instances to join or return')]
      : []),
  ];
  const details = [
    t('{name} cannot restart, because too few other instances are serving (it needs {required} and has {serving}).', {
      name: member.instance,
      serving,
      required,
    }),
    ...(awaited.length > 0 ? [t('Waiting for {names}.', { names: formatList(awaited) })] : []),
  ].map((text) => escapeInvisible(text));
  const headline = buildPhrase(t('*The rollout of {name} is blocked*'), { name: escapeInvisible(group.group) });
  return [{ kind: 'blocked', headline, details, causes: [], owner: group.prefix }];
}

function describeUnavailable({ instance, cause }: Shortage['unavailable'][number]): string {
  const labels = new Map([
    ['drained', t('drained')],
    ['restarting', t('restarting')],
    ['starting', t('starting')],
    ['unhealthy', t('unhealthy')],
    ['unresponsive', t('unresponsive')],
    ['vanished', t('vanished')],
  ]);
  return `${instance} (${labels.get(cause) ?? cause})`;
}

const describeFailure = ({ instance, reason, log }: ReportedHalt | Crash): string[] =>
  [`${instance} ${reason}.`, ...(log ? [t('The output is in the log of {log}.', { log })] : [])].map((text) =>
    escapeInvisible(text),
  );

const suggestUndo = (causes: readonly Cause[]): string[] =>
  causes.length === 0 ? [t('To undo the change, roll it back.')] : causes.map(suggestStep);

function suggestStep(cause: Cause): string {
  if (cause.kind === 'templates') return t('To undo the change, restore the previous templates.');
  if (cause.kind === 'restart') return t('To undo the change, restore the previous program or its files.');
  const prefix = escapeInvisible(cause.prefix);
  if (cause.kind === 'keys') return t('To undo the change, restore the previous values of {prefix}.', { prefix });
  const values = { prefix, n: cause.release };
  if (cause.kind === 'drift') return t('To undo the drift in {prefix}, roll back to release {n}.', values);
  return cause.kind === 'canary'
    ? t('To undo the change, abort the canary for release {n} of {prefix}.', values)
    : t('To undo the change, roll back release {n} of {prefix}.', values);
}
