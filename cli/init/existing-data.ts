/**
 * A member with existing data ignores ETCD_INITIAL_CLUSTER, so settings for another cluster would silently have no
 * effect.
 */

import { Membership } from '../../core/membership/membership.ts';
import { shell } from '../../core/util/shell-words.ts';
import type { Member } from '../../core/wire/messages.ts';
import type { Environment } from '../../lib/flags/environment.ts';
import { toErrorMessage } from '../../lib/log/log.ts';
import { setupError } from '../../server/programs/setup/files.ts';
import { openDataDir } from '../../server/storage/disk/data-dir.ts';
import { fromCallback } from '../../server/storage/disk/from-callback.ts';

/** Only names are compared, because addresses may change. */
interface MemberNames {
  readonly self: string;
  /** Empty if unspecified. A member that has never started is named ''. */
  readonly members: readonly string[];
}

/**
 * Rejects with a RosterError unless the data in `dataDir` matches `expected`. `saved` holds the settings from before
 * the change.
 */
export async function checkExistingData(
  dataDir: string,
  id: bigint,
  expected: MemberNames,
  saved: Environment,
): Promise<void> {
  const conflictError = (problem: string, advice: string) =>
    setupError(`${problem}
To keep the data, ${advice}.
To create a new cluster, stop the member and move its data aside:
  ${shell`mkdir -m 700 ${dataDir}.old && mv ${dataDir}/* ${dataDir}.old`}`);
  let members: readonly Member[];
  try {
    members = await readMembers(dataDir);
  } catch (error) {
    // A running member locks its data directory, but reconfiguring it with its current names is safe.
    if (memberNamesMatch(readConfiguredNames(saved), expected)) return;
    throw conflictError(
      `cannot check the existing membership: ${toErrorMessage(error)}`,
      'stop the member and repeat the command',
    );
  }
  const self = members.find(({ ID }) => ID === id)?.name;
  const names = members.map(({ name }) => name).sort();
  if (self === undefined || memberNamesMatch({ self, members: names }, expected)) return;
  throw conflictError(
    `${dataDir} belongs to member "${self}" of another cluster (members: ${names.filter(Boolean).join(', ')})`,
    'use these names, and add members with roster join',
  );
}

function memberNamesMatch(actual: MemberNames, { self, members }: MemberNames): boolean {
  if (actual.self !== '' && actual.self !== self) return false;
  if (members.length === 0) return true;
  return (
    actual.members.length === members.length && actual.members.every((name) => name === '' || members.includes(name))
  );
}

function readConfiguredNames({
  ETCD_NAME: self = 'default',
  ETCD_INITIAL_CLUSTER: cluster = self,
}: Environment): MemberNames {
  return { self, members: [...new Set(cluster.split(',').map((entry) => entry.split('=')[0]!))] };
}

async function readMembers(path: string): Promise<readonly Member[]> {
  // Loaded lazily, because the rest of `roster init` does not need the native addon.
  const { LmdbBackend } = await import('../../server/storage/disk/lmdb-backend.ts');
  const dataDir = await openDataDir(path);
  try {
    const backend = new LmdbBackend({ directory: dataDir.dbPath });
    try {
      const membership = new Membership(backend);
      membership.restore();
      return membership.members;
    } finally {
      await fromCallback((done) => backend.close(done));
    }
  } finally {
    dataDir.close();
  }
}
