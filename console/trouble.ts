/**
 * What the bar and the title of the tab say about problems. The model that finds them (fleet/) is loaded after the first
 * screen, which must not wait for it.
 */
import { signal } from '@preact/signals';
import type { Kind } from './fleet/problems.ts';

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

/** Follows the problems until the returned function is called. */
export function followTrouble(): () => void {
  let over = false;
  let stop = () => {};
  void import('./fleet/trouble-feed.ts').then(({ feedTrouble }) => {
    if (!over) stop = feedTrouble();
  });
  return () => {
    over = true;
    stop();
  };
}
