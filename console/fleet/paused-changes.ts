/** Pauses updates while the pointer is over a list, so that rows do not shift under it. */
import { useState } from 'preact/hooks';
import type { RecordedChange } from './changes.ts';

export interface PausedChanges {
  readonly visible: readonly RecordedChange[];
  /** Number of newer changes not yet shown. */
  readonly newerCount: number;
  readonly showNewer: () => void;
  /** Event handlers for the list element. */
  readonly hoverHandlers: { readonly onMouseEnter: () => void; readonly onMouseLeave: () => void };
}

/** `all` is sorted newest first. */
export function usePausedChanges(all: readonly RecordedChange[]): PausedChanges {
  const latest = all[0]?.revision ?? 0;
  /** The latest revision to show, or undefined if not paused. */
  const [pausedAt, setPausedAt] = useState<number>();
  const shown = pausedAt === undefined ? all : all.filter(({ revision }) => revision <= pausedAt);
  return {
    visible: shown,
    newerCount: all.length - shown.length,
    showNewer: () => setPausedAt(latest),
    hoverHandlers: { onMouseEnter: () => setPausedAt(latest), onMouseLeave: () => setPausedAt(undefined) },
  };
}
