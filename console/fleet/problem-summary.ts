/** The summary of problems that the navigation bar and the tab title show. */

import { computed, signal } from '@preact/signals';
import { state } from '../store/live.ts';
import type { ProblemKind } from './problem-text.ts';

export interface ProblemSummary {
  /** Number of problems of each kind that need attention. */
  readonly counts: Readonly<Partial<Record<ProblemKind, number>>>;
  /** Short description of the most severe problem, or '' if there is none. */
  readonly title: string;
  /** Whether the cluster accepts writes. If not, `since` is when it stopped, or '' if unknown. */
  readonly accepts: boolean;
  readonly since: string;
}

export const problemSummary = signal<ProblemSummary>({
  counts: {},
  title: '',
  accepts: true,
  since: '',
});

/** Whether the page's data has stopped changing, so that it no longer shows what is healthy. */
export const isStale = computed(() => state.value === 'reconnecting' || !problemSummary.value.accepts);
