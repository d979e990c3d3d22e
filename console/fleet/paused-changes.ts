/** Pauses updates while the pointer is over a list, so that rows do not shift under it. */
import { useState } from 'preact/hooks';
import type { Change } from './changes.ts';

export interface PausedChanges {
  readonly visible: readonly Change[];
  /** Number of newer changes not yet shown. */
  readonly newerCount: number;
  readonly showNewer: () => void;
  /** Event handlers for the list element. */
  readonly hold: { readonly onMouseEnter: () => void; readonly onMouseLeave: () => void };
}

/** `all` is sorted newest first. */
export function usePausedChanges(all: readonly Change[]): PausedChanges {
  const latest = all[0]?.revision ?? 0;
  /** The latest revision to show, or undefined if not paused. */
  const [held, setHeld] = useState<number>();
  const shown = held === undefined ? all : all.filter(({ revision }) => revision <= held);
  return {
    visible: shown,
    newerCount: all.length - shown.length,
    showNewer: () => setHeld(latest),
    hold: { onMouseEnter: () => setHeld(latest), onMouseLeave: () => setHeld(undefined) },
  };
}
