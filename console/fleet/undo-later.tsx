/** Loads the question before an undo when somebody wants one, because the first screen has to be small. */
import type { ComponentType, JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { UndoProps } from './undo-props.ts';

export function UndoLater(props: UndoProps): JSX.Element | null {
  const [loaded, setLoaded] = useState<{ readonly Undo: ComponentType<UndoProps> }>();
  useEffect(() => void import('./undo.tsx').then(setLoaded, props.onClose), []);
  return loaded === undefined ? null : <loaded.Undo {...props} />;
}
