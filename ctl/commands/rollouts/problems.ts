/** Explains why a rollout has stopped or an instance keeps crashing, in the same words for every command. */
import type { ReleaseState } from '../../../model/releases/state.ts';
import { listCauses } from '../../../model/rollout-status/causes.ts';
import { isAcceptedByResume } from '../../../model/rollout-status/warnings.ts';
import type { Pause } from '../../../model/rollouts/controls.ts';
import {
  findBlockedMember,
  type GroupProgress,
  hasOutage,
  hasRecovered,
  type ReportedHalt,
} from '../../../model/rollouts/progress.ts';
import type { Crash } from '../../../model/rollouts/records.ts';
import { pluralize } from '../../changes/plan.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { describeCause, displayPrefix, formatConfigCommand, suggestUndo } from './undo.ts';

export interface Explanation {
  readonly instance: string;
  /** A sentence without its period. */
  readonly summary: string;
  /** Labeled lines, without indentation. */
  readonly details: readonly string[];
}

const LABEL_WIDTH = 14;
const RECOVERY_NOTE = ['it has failed with its previous values too, and is healthy', 'with the new ones'];
const ACCEPTANCE_NOTE = '(failing requests then no longer halt this change)';

/** Only the first value gets the label. */
export const formatDetail = (label: string, values: readonly string[]): string[] =>
  values.map((value, index) => sanitizeForTerminal(`${(index === 0 ? `${label}:` : '').padEnd(LABEL_WIDTH)}${value}`));

export const formatExplanation = ({ summary, details }: Explanation): string[] => [`${summary}.`, ...details];

export const describePause = ({ prefix, by }: Pause): string =>
  sanitizeForTerminal(`${by || 'an operator'} paused ${displayPrefix(prefix)}`);

export const suggestResume = (group: GroupProgress, halt?: ReportedHalt): string =>
  formatConfigCommand('resume', halt?.pause?.prefix ?? group.prefix);

const formatLog = (log: string | undefined): string[] => formatDetail('Output', log ? [`in the log of ${log}`] : []);

/** `state` is that of the configuration that the user has asked about, if any. */
export function explainHalt(group: GroupProgress, halt: ReportedHalt, state?: ReleaseState): Explanation {
  const { instance, reason, log, pause, record } = halt;
  const causes = record === undefined ? [] : listCauses(record);
  // A group of another prefix does not report what else has changed.
  const isForeign = record === undefined && halt.hasOtherCause;
  const isRecovered = hasRecovered(group, halt);
  return {
    instance,
    summary: pause === undefined ? sanitizeForTerminal(`${instance} ${reason}`) : describePause(pause),
    details: [
      ...formatDetail('Change', causes.map(describeCause)),
      ...formatLog(log),
      ...(isRecovered ? formatDetail('Since then', RECOVERY_NOTE) : []),
      ...(isForeign
        ? formatDetail('For details', [formatConfigCommand('status', group.prefix)])
        : formatDetail('To undo', isRecovered ? [] : suggestUndo(state, causes))),
      ...formatDetail('To continue', [
        suggestResume(group, halt),
        ...(isAcceptedByResume(halt) ? [ACCEPTANCE_NOTE] : []),
      ]),
    ],
  };
}

export function explainCrash({ instance, reason, log, change }: Crash): Explanation {
  const causes = listCauses({ change });
  return {
    instance,
    summary: sanitizeForTerminal(`${instance} keeps crashing: it last ${reason}`),
    details: [
      ...formatDetail('Last change', causes.map(describeCause)),
      ...formatLog(log),
      ...formatDetail('To undo', suggestUndo(undefined, causes)),
    ],
  };
}

/** Returns no lines without an outage. `prefix` is that of the release, which may enclose the group's. */
export function explainOutage(group: GroupProgress, prefix: string): string[] {
  if (!hasOutage(group)) return [];
  const cause = { kind: 'release', prefix, release: group.members[0]!.release!, good: undefined } as const;
  return [
    ...formatDetail('Last change', [describeCause(cause)]),
    ...formatDetail('To undo', suggestUndo(undefined, [cause])),
  ];
}

/** Returns undefined unless the group is waiting for more instances to serve. */
export function explainShortage(group: GroupProgress, state?: ReleaseState): Explanation | undefined {
  const member = findBlockedMember(group);
  if (member === undefined) return undefined;
  const { instance, shortage } = member;
  const { required, serving, unavailable } = shortage;
  const absent = required - (group.members.length - 1) - unavailable.filter(({ cause }) => cause === 'vanished').length;
  const failed = group.members.find(({ reason }) => reason !== undefined);
  const causes = group.blocked.slice(0, 1).flatMap((change) => listCauses({ change }));
  const awaited = [
    ...unavailable.map((each) => `${each.instance} (${each.cause})`),
    ...(absent > 0 ? [`${pluralize(absent, 'more instance')} to join or return`] : []),
  ];
  return {
    instance,
    summary: sanitizeForTerminal(
      `${instance} needs ${pluralize(required, 'other serving instance')} to restart, and has ${serving}`,
    ),
    details: [
      ...formatDetail('Waiting for', awaited),
      ...(failed === undefined
        ? []
        : [
            ...formatDetail('Warning', [`with this change, ${failed.instance} ${failed.reason}`]),
            ...formatDetail('To undo', suggestUndo(state, causes)),
          ]),
      ...formatDetail('To override', [`${suggestResume(group)} --force`]),
    ],
  };
}
