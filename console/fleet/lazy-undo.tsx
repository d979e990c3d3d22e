/** Requests the undo dialog, which the application shell loads and renders; see writes/undo-host.tsx. */
import { signal } from '@preact/signals';
import type { RecordedChange } from './changes.ts';

export const changeToUndo = signal<RecordedChange | undefined>(undefined);

export function openUndo(change: RecordedChange): void {
  changeToUndo.value = change;
}
