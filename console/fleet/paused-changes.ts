/** Pauses updates while the pointer is over a list, so that rows do not shift under it. */
import { useState } from 'preact/hooks';

export interface PausedChanges<T> {
  readonly visible: readonly T[];
  /** Number of newer changes not yet shown. */
  readonly newerCount: number;
  readonly showNewer: () => void;
  /** Event handlers for the list element. */
  readonly hoverHandlers: { readonly onMouseEnter: () => void; readonly onMouseLeave: () => void };
}

/** `all` is sorted newest first. */
export function usePausedChanges<T extends { readonly revision: number }>(all: readonly T[]): PausedChanges<T> {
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
