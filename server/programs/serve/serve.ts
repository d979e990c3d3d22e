/**
 * Starts a member from its flags: loads certificates, opens the data directory, then starts everything else
 * (server.ts).
 */
import { getHeapStatistics } from 'node:v8';
import { loadAuthTokenConfig } from '../../api/security/auth-token.ts';
import type { Logger } from '../../config/log.ts';
import { parseRetention } from '../../config/retention.ts';
import type { ServeFlags } from '../../config/serve-flags.ts';
import { discoverMembers } from '../../member/discovery/discover.ts';
import { Measurements } from '../../member/measurements/measurements.ts';
import { fetchMembers, isHealthy } from '../../member/peer/peer-client.ts';
import { bootstrap, findFounders } from '../../member/start/bootstrap.ts';
import { openMemoryStorage } from '../../member/start/memory-storage.ts';
import { openStorage, type StorageOptions } from '../../member/start/open-storage.ts';
import type { Storage } from '../../member/start/storage.ts';
import { takeOverEtcd } from '../../member/start/take-over-etcd.ts';
import { type MemberTls, openMemberTls } from '../../transport/tls/member-tls.ts';
import { RunningClock } from './running-clock.ts';
import type { RunningServer, ServeOptions } from './running-server.ts';
import { Server } from './server.ts';

export type { RunningServer } from './running-server.ts';

const NEVER_ABORTED = new AbortController().signal;
/** Timeout for checking the other members' health before --force-new-cluster. */
const HEALTH_TIMEOUT_MS = 3000;

/**
 * Resolves once the member is serving clients, or once it never will because `signal` was aborted or the cluster
 * removed it. Throws a RosterError or UsageError if the flags, data directory, or ports are unusable.
 */
export async function startServer(
  flags: ServeFlags,
  log: Logger,
  signal: AbortSignal = NEVER_ABORTED,
  options: ServeOptions = {},
): Promise<RunningServer> {
  // Surface problems with the --auth-token files before anything is created.
  loadAuthTokenConfig(flags['auth-token']);
  const tls = await openMemberTls(flags, log);
  try {
    return await startWithTls(flags, tls, log, signal, options);
  } catch (error) {
    tls.close();
    throw error;
  }
}

async function startWithTls(
  flags: ServeFlags,
  tls: MemberTls,
  log: Logger,
  signal: AbortSignal,
  options: ServeOptions,
): Promise<Server> {
  const measurements = new Measurements({
    slowApplyMs: flags['warning-apply-duration'],
    onSlowApply: (slow) => log.warn(slow, 'applying a batch of entries took too long'),
  });
  const { onProgress, inMemory = false } = options;
  const settings = buildStorageOptions(flags, tls, log, signal);
  if (!inMemory) await takeOverEtcd({ ...settings, ...(onProgress === undefined ? {} : { onProgress }) });
  const storage = await (inMemory ? openMemoryStorage : openStorage)({
    ...settings,
    measurements,
    ...(onProgress === undefined ? {} : { onProgress }),
  });
  let server: Server | undefined;
  try {
    server = new Server({ flags: applyInitialRetention(flags, storage), tls, log, storage, measurements, options });
    await server.start(signal);
  } catch (error) {
    await (server === undefined ? storage.close() : server.stop());
    throw error;
  }
  return server;
}

function applyInitialRetention(flags: ServeFlags, { hasInitialRetention }: Storage): ServeFlags {
  if (!hasInitialRetention || !wantsInitialRetention(flags)) return flags;
  return { ...flags, 'auto-compaction-retention': flags['initial-auto-compaction-retention'] };
}

function wantsInitialRetention(flags: ServeFlags): boolean {
  const retention = parseRetention('periodic', flags['initial-auto-compaction-retention']);
  return retention !== undefined && flags['auto-compaction-mode'] === 'periodic';
}

function buildStorageOptions(flags: ServeFlags, tls: MemberTls, log: Logger, signal: AbortSignal): StorageOptions {
  const fetchCluster = (peerUrl: string, timeoutMs: number) => fetchMembers([peerUrl], { tls: tls.peer, timeoutMs });
  return {
    dataDir: flags['data-dir'],
    walDir: flags['wal-dir'],
    // A rolling deployment starts the new process before it stops the old one, so wait for the lock. A repair must not
    // wait, or it could start at an unexpected time.
    wait: flags['force-new-cluster'] ? undefined : signal,
    bootstrap: async () => bootstrap(await discoverMembers(flags, log, signal), fetchCluster, log),
    founders: (identity) => findFounders(identity, flags),
    forceNewCluster: flags['force-new-cluster'],
    hasInitialRetention: wantsInitialRetention(flags),
    isHealthy: (urls) => isHealthy(urls, { tls: tls.peer, timeoutMs: HEALTH_TIMEOUT_MS }),
    limits: {
      minTtlSeconds: Math.ceil((1.5 * flags['election-timeout']) / 1000),
      leaseExtensionMs: flags['election-timeout'],
      progressIntervalMs: flags['watch-progress-notify-interval'],
      watch: { watchersBytesMax: getHeapStatistics().heap_size_limit / 2 },
      strictReconfigCheck: flags['strict-reconfig-check'],
      maxLearners: flags['max-learners'],
    },
    // The watch hub reads this clock on every heartbeat, which is at least five times per election timeout.
    clock: new RunningClock(flags['election-timeout'] / 2),
    log,
  };
}
