/** The summary of problems that the navigation bar and the tab title show. */

import { signal } from '@preact/signals';
import type { Kind } from './problems.ts';

export interface Trouble {
  /** Problems of each kind that need a person. */
  readonly counts: Readonly<Partial<Record<Kind, number>>>;
  /** The worst of them in a few words; '' if there is none. */
  readonly title: string;
  /** Whether the store accepts changes, and the time since when it does not; '' if nobody knows. */
  readonly accepts: boolean;
  readonly since: string;
}

export const trouble = signal<Trouble>({
  counts: {},
  title: '',
  accepts: true,
  since: '',
});
