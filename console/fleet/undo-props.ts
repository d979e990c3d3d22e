import type { Change } from './changes.ts';

export interface UndoProps {
  readonly change: Change;
  readonly onClose: () => void;
}
