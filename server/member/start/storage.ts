import type { StateMachine } from '../../../core/apply/state-machine.ts';
import type { Wal } from '../../../core/log/wal.ts';
import type { RecoveredLog } from '../../../core/node/deps.ts';
import type { Identity } from '../../config/identity.ts';
import type { DiskSpace } from '../../storage/disk/disk-space.ts';

export interface Storage {
  /** The data directory, or undefined if the data is in memory. */
  directory: string | undefined;
  machine: StateMachine;
  wal: Wal;
  recovered: RecoveredLog;
  /** The identity of this member, from the log if there is one. */
  identity: Identity;
  /** Whether the directory was empty. */
  isNew: boolean;
  /** Whether --initial-auto-compaction-retention applies to this data. */
  hasInitialRetention: boolean;
  space: Pick<DiskSpace, 'availableBytes' | 'fits' | 'isFull' | 'refresh'>;
  /** Called before the node is stopped, so that a full disk cannot delay it. */
  stopWaitingForSpace(): void;
  /** Called after the node has stopped: closes the backend and releases the lock. */
  close(): Promise<void>;
}
