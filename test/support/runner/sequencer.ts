import { BaseSequencer, type TestSpecification } from 'vitest/node';

/** Path endings of the files that run much longer than their size suggests, in CI or in `npm test`. */
const LONG_RUNNING_FILES = [
  'upgrade',
  'install',
  'chaos',
  'three-members-of-roster',
  'grpc-proxy/client',
  'client/etcd/roster',
  'client/etcd/etcd',
  'connection-faults',
  'startup-errors',
  'read-memory',
  'etcdctl',
  'like-etcdctl',
  'v2-like-etcdctl',
  'session-expiry',
  'process/callers',
  'template-limits',
  'docs/site',
  'rollouts/quorum',
  'rollouts/php-fpm',
  'rollouts/failing-requests',
  'routes/acme',
  'bench/routes',
  'outages',
  'serve/paused',
  'consul/differential',
  'real-swarm',
  'wait-outage',
  'recipes/recipes',
  'live/live',
];
/** Number of other files scheduled between long ones, so that the long files do not all compete for CPU at once. */
const FILES_BETWEEN_LONG_FILES = 4;

const isLongRunning = (path: string) => LONG_RUNNING_FILES.some((ending) => path.endsWith(`/${ending}.test.ts`));

/**
 * Starts long files early so that a run does not end waiting on a single worker. In a fresh clone, Vitest can sort only
 * by file size.
 */
export class LongFirstSequencer extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(files);
    return [...new Set(sorted.map(({ project }) => project))].flatMap((project) => {
      const projectFiles = sorted.filter((file) => file.project === project);
      const others = projectFiles.filter(({ moduleId }) => !isLongRunning(moduleId));
      const spread = projectFiles
        .filter(({ moduleId }) => isLongRunning(moduleId))
        .flatMap((file) => [file, ...others.splice(0, FILES_BETWEEN_LONG_FILES)]);
      return [...spread, ...others];
    });
  }
}
