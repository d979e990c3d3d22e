/** All current problems as sentences, the most serious first. */
import { computed, signal } from '@preact/signals';
import { lastSyncedAt, state } from '../store/live.ts';
import { withRefCount } from '../store/ref-count.ts';
import { watchChanges } from './changes.ts';
import { followFiles } from './files.ts';
import { cluster, watchMembers } from './members.ts';
import type { FleetProblem, ProblemKind } from './problem-text.ts';
import { watchServices } from './services.ts';
import { describeDisconnection, findClusterProblems } from './store-problems.ts';

/** Set by deferred-problems.ts. */
export const deferredProblems = signal<readonly FleetProblem[]>([]);

const KINDS: readonly ProblemKind[] = ['store', 'node', 'service', 'rollout', 'file'];
const rank = ({ level, kind }: FleetProblem): number => (level === 'bad' ? 0 : KINDS.length) + KINDS.indexOf(kind);

export const problems = computed((): FleetProblem[] => {
  // What was true when the connection ended may no longer be.
  if (state.value === 'reconnecting') return [describeDisconnection(lastSyncedAt.value)];
  const found = [...(cluster.value === undefined ? [] : findClusterProblems(cluster.value)), ...deferredProblems.value];
  return found.sort((a, b) => rank(a) - rank(b) || (a.since ?? 0) - (b.since ?? 0));
});

/** Watches all the data that problems are derived from. All screens share one subscription. */
export const watchFleet = withRefCount(() => {
  const stops = [watchMembers(), watchServices(), followFiles(), watchChanges()];
  return () => {
    for (const stop of stops) stop();
  };
});

/** Strips the `@host` suffix from an author name. */
export const formatAuthorName = (author: string): string => author.replace(/(?<=.)@.*$/, '');
