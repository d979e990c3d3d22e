/** Converts an etcd data directory before startup and logs where the original files were moved. */
import { takeOver } from '../../storage/etcd/take-over.ts';
import type { StorageOptions } from './open-storage.ts';

export type TakeOverEtcdOptions = Pick<
  StorageOptions,
  'dataDir' | 'walDir' | 'wait' | 'forceNewCluster' | 'log' | 'onProgress'
>;

/** Interval between progress messages. */
const PROGRESS_INTERVAL_MS = 2000;

/** Throws a RosterError if the directory belongs to etcd and cannot be converted. */
export async function takeOverEtcd(options: TakeOverEtcdOptions): Promise<void> {
  const { log, onProgress, walDir = '' } = options;
  let reportedMs = Number.NEGATIVE_INFINITY;
  const converted = await takeOver({
    ...options,
    walDir,
    warn: (message) => log.warn(message),
    onRead(bytes, total) {
      const nowMs = performance.now();
      if (nowMs - reportedMs < PROGRESS_INTERVAL_MS) return;
      reportedMs = nowMs;
      log.info({ bytes, total }, 'reading the etcd database');
      onProgress?.(`reading the etcd database: ${Math.floor((100 * bytes) / Math.max(1, total))}%`);
    },
  });
  if (converted === undefined) return;
  const { revision, unappliedEntries, backupDir } = converted;
  log.warn(
    { revision, replayed: unappliedEntries },
    `converted the etcd data directory. The original files are preserved in ${backupDir}; remove them when you no longer need them`,
  );
}
