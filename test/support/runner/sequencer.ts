import { BaseSequencer, type TestSpecification } from 'vitest/node';

/** Files that take a minute or more in CI, or account for much of `npm test`. */
const LONG_RUNNING_FILES =
  /\/(?:upgrade|install|chaos|sim|planted-bugs|three-members-of-roster|grpc-proxy\/client|client\/etcd\/(?:roster|etcd)|connection-faults|startup-errors|read-memory|(?:like-)?etcdctl|v2-like-etcdctl|session-expiry|process\/callers|template-limits|docs\/site|rollouts\/(?:quorum|php-fpm))\.test\.ts$/;
/** Number of other files scheduled between long ones, so that the long files do not all compete for CPU at once. */
const FILES_BETWEEN_LONG_FILES = 4;

/**
 * Starts long files early so that a run does not end waiting on a single worker. In a fresh clone, Vitest can sort only
 * by file size.
 */
export class LongFirstSequencer extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(files);
    return [...new Set(sorted.map(({ project }) => project))].flatMap((project) => {
      const projectFiles = sorted.filter((file) => file.project === project);
      const others = projectFiles.filter(({ moduleId }) => !LONG_RUNNING_FILES.test(moduleId));
      const spread = projectFiles
        .filter(({ moduleId }) => LONG_RUNNING_FILES.test(moduleId))
        .flatMap((file) => [file, ...others.splice(0, FILES_BETWEEN_LONG_FILES)]);
      return [...spread, ...others];
    });
  }
}
