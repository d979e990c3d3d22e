/**
 * `roster recover`: opens a stopped member's data directory as startup would, reports its contents, and closes it. With
 * --accept-loss, a single-member cluster with a corrupt or missing log resumes from its database.
 */
import fs from 'node:fs';
import { join } from 'node:path';
import { GrpcStatus, otherError } from '../../core/errors.ts';
import { UsageError } from '../../core/util/usage-error.ts';
import { describeFlags } from '../../lib/flags/help.ts';
import { type FlagTable, parseFlags } from '../../lib/flags/table.ts';
import { flag, literal } from '../../lib/flags/values.ts';
import { stageRootPassword } from '../api/security/root-password-reset.ts';
import { createLogger } from '../config/log.ts';
import { openStorage } from '../member/start/open-storage.ts';
import { fromCallback } from '../storage/disk/from-callback.ts';
import { MARKER_FILE } from '../storage/disk/marker.ts';
import { readNewPassword } from './new-password.ts';

export const recoverFlags = {
  'data-dir': literal('', 'data directory of the stopped member'),
  'accept-loss': flag(
    false,
    'recover a single-member cluster from its database when the write-ahead log is damaged or missing; writes acknowledged in the last few seconds before shutdown may be lost',
  ),
  'reset-root-password': flag(
    false,
    'prompt for a new root password, or read it from standard input; the whole cluster uses it once this member has started',
  ),
} as const satisfies FlagTable;

export const RECOVER_HELP = `usage: roster recover --data-dir DIR [flags]

Checks a stopped member's write-ahead log and database, and applies the same
repairs that roster serve applies on startup.
${describeFlags(recoverFlags)}
`;

/** Runs the command and returns its standard output. Throws UsageError or RosterError. */
export async function runRecoverCommand(args: readonly string[]): Promise<string> {
  if (args.some((arg) => /^--?(?:help|h)$/.test(arg))) return RECOVER_HELP;
  const { values } = parseFlags(recoverFlags, [...args], {});
  const dataDir = values['data-dir'];
  if (dataDir === '') throw new UsageError('roster recover requires --data-dir');
  const failWith = (reason: string) => () => {
    throw otherError(GrpcStatus.FAILED_PRECONDITION, `${dataDir}: ${reason}`);
  };
  const throwNotDataDir = failWith('not a Roster data directory');
  if (!fs.existsSync(join(dataDir, MARKER_FILE))) throwNotDataDir();
  const password = values['reset-root-password'] ? await readNewPassword('root') : undefined;
  const storage = await openStorage({
    dataDir,
    bootstrap: throwNotDataDir,
    founders: failWith(
      'the database is missing. If the write-ahead log has the full history, start the member to rebuild the database',
    ),
    forceNewCluster: false,
    acceptDataLoss: values['accept-loss'],
    limits: {},
    clock: { nowMs: () => performance.now() },
    log: createLogger({ level: 'warn', format: 'console' }),
  });
  const { machine, recovered, identity } = storage;
  const last = recovered.prevIndex + recovered.entries.length;
  const lastTerm = recovered.entries.at(-1)?.term ?? recovered.prevTerm;
  try {
    if (password !== undefined) await stageRootPassword(dataDir, machine.auth, password);
  } finally {
    await fromCallback((done) => storage.wal.close(done));
    await storage.close();
  }
  return `member     ${identity.memberId.toString(16)} of cluster ${identity.clusterId.toString(16)}
database   entries up to ${machine.appliedIndex}, revision ${machine.store.revision}
log        entries up to ${last}
last entry ${last} of term ${lastTerm}
The member is ready to start.
${password === undefined ? '' : 'The new root password takes effect once it has started and has quorum.\n'}`;
}
