/**
 * Lazy-loads the undo dialog to keep the initial bundle small. The application shell renders it, so that a refresh of
 * the screen neither closes it nor points it at another change.
 */
import { signal } from '@preact/signals';
import type { ComponentType, JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { RecordedChange } from './changes.ts';
import type { UndoProps } from './undo-props.ts';

export const changeToUndo = signal<RecordedChange | undefined>(undefined);

export function openUndo(change: RecordedChange): void {
  changeToUndo.value = change;
}

function closeUndo(): void {
  changeToUndo.value = undefined;
}

export function LazyUndo({ change }: Pick<UndoProps, 'change'>): JSX.Element | null {
  const [loaded, setLoaded] = useState<{ readonly Undo: ComponentType<UndoProps> }>();
  useEffect(() => void import('./undo.tsx').then(setLoaded, closeUndo), []);
  return loaded === undefined ? null : <loaded.Undo key={change} change={change} onClose={closeUndo} />;
}
