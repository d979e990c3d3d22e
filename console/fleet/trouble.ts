/** The summary of problems that the navigation bar and the tab title show. */

import { signal } from '@preact/signals';
import type { Kind } from './problems.ts';

export interface Trouble {
  /** Number of problems of each kind that need attention. */
  readonly counts: Readonly<Partial<Record<Kind, number>>>;
  /** Short description of the most severe problem, or '' if there is none. */
  readonly title: string;
  /** Whether the cluster accepts writes. If not, `since` is when it stopped, or '' if unknown. */
  readonly accepts: boolean;
  readonly since: string;
}

export const trouble = signal<Trouble>({
  counts: {},
  title: '',
  accepts: true,
  since: '',
});
