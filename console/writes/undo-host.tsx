/**
 * Lazy-loads the undo dialog to keep the initial bundle small. The application shell renders it, so that a refresh of
 * the screen neither closes it nor points it at another change.
 */
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { RecordedChange } from '../fleet/changes.ts';
import { changeToUndo } from '../fleet/lazy-undo.tsx';

function closeUndo(): void {
  changeToUndo.value = undefined;
}

export function LazyUndo({ change }: { change: RecordedChange }): JSX.Element | null {
  const [loaded, setLoaded] = useState<typeof import('./undo.tsx')>();
  useEffect(() => void import('./undo.tsx').then(setLoaded, closeUndo), []);
  return loaded === undefined ? null : <loaded.Undo key={change} change={change} onClose={closeUndo} />;
}
