import type { RecordedChange } from './changes.ts';

export interface UndoProps {
  readonly change: RecordedChange;
  readonly onClose: () => void;
}
