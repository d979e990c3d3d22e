/** Detects halted rollouts and unhealthy rollout group members for `failing` and `doctor`. */
import { ProgressReader } from '../../../client/rollout/progress-reader.ts';
import { RosterError } from '../../../core/errors.ts';
import { SUBSCRIBERS_PREFIX } from '../../../model/releases/report.ts';
import { findBlockedMember, type GroupProgress } from '../../../model/rollouts/progress.ts';
import { readIfPermitted } from '../../../model/store.ts';
import type { Context } from '../../context/context.ts';
import { ReadableStore } from '../../queries/readable-store.ts';
import { formatNameList } from '../services/format.ts';
import type { Note } from './before-upgrade.ts';

export interface Rollouts {
  readonly groups: readonly GroupProgress[];
  /** Whether the user has permission to read all, some or none of the groups. */
  readonly coverage: 'all' | 'some' | 'none';
}

export async function readRollouts(context: Context): Promise<Rollouts> {
  const store = new ReadableStore(context);
  const groups = await readIfPermitted(store, new ProgressReader(context.client, context.call, store).read(''));
  if (groups === undefined) return { groups: [], coverage: 'none' };
  return { groups, coverage: store.partialPrefixes.size > 0 ? 'some' : 'all' };
}

/** Reports rollout problems as warnings, because they do not affect the cluster itself. */
export async function checkRollouts(context: Context): Promise<Note[]> {
  let rollouts: Rollouts;
  try {
    rollouts = await readRollouts(context);
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    return [{ severity: 'note', text: `cannot check rollouts: ${error.message}`, remedy: '' }];
  }
  const warn = (text: string, isAffected: (group: GroupProgress) => boolean): Note[] => {
    const names = [...new Set(rollouts.groups.filter(isAffected).map(({ group }) => group))];
    const remedy = 'Run rosterctl failing for the causes.';
    return names.length === 0 ? [] : [{ severity: 'warning', text: `${text}: ${formatNameList(names)}`, remedy }];
  };
  const denied = `cannot check all rollouts without read permission on ${SUBSCRIBERS_PREFIX}`;
  return [
    ...warn('halted rollouts', ({ halts }) => halts.length > 0),
    ...warn('blocked rollouts', (group) => findBlockedMember(group) !== undefined),
    ...warn('rollout groups with crashing instances', ({ crashes }) => crashes.length > 0),
    ...warn('rollout groups with unhealthy instances', ({ members }) =>
      members.some(({ state }) => state === 'unhealthy'),
    ),
    ...(rollouts.coverage === 'all' ? [] : [{ severity: 'note', text: denied, remedy: '' } as const]),
  ];
}
