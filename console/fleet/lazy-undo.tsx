/** Requests the undo dialog, which the application shell loads and renders; see writes/undo-host.tsx. */
import { signal } from '@preact/signals';
import { OVERRIDES_PREFIX } from '../../model/services/override.ts';
import type { Bytes } from '../store/bytes.ts';
import { mayWriteKey } from '../store/permissions.ts';
import type { RecordedChange } from './changes.ts';

export const changeToUndo = signal<RecordedChange | undefined>(undefined);

/** Restoring an override could take the last serving instance out of use. A service's page checks that. */
export const mayUndo = (key: Bytes): boolean => mayWriteKey(key) && !key.startsWith(OVERRIDES_PREFIX);

export function openUndo(change: RecordedChange): void {
  changeToUndo.value = change;
}
