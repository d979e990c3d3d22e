/** Lazy-loads the undo confirmation dialog to keep the initial bundle small. */
import type { ComponentType, JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { UndoProps } from './undo-props.ts';

export function LazyUndo(props: UndoProps): JSX.Element | null {
  const [loaded, setLoaded] = useState<{ readonly Undo: ComponentType<UndoProps> }>();
  useEffect(() => void import('./undo.tsx').then(setLoaded, props.onClose), []);
  return loaded === undefined ? null : <loaded.Undo {...props} />;
}
