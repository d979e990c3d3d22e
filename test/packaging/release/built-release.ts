import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { ROSTER_VERSION } from '../../../server/config/version.ts';
import { releaseDir } from '../../support/executable.ts';
import { TIER } from '../../support/tier.ts';

/**
 * Returns the output directory of `npm run release` in a soak run. If the checked-out commit has not been built, prints
 * instructions and returns undefined, or throws if ROSTER_REQUIRE_PEERS is set.
 */
export function findRelease(): string | undefined {
  if (TIER !== 'soak') return undefined;
  const directory = join(dirname(releaseDir), ROSTER_VERSION);
  const notes = join(directory, 'RELEASE-NOTES.md');
  const commit = execFileSync('git', ['rev-parse', '--short=7', 'HEAD'], { encoding: 'utf8' }).trim();
  if (existsSync(notes) && readFileSync(notes, 'utf8').includes(`commit ${commit}`)) return directory;
  const reason = `${directory} is missing or from another commit: npm run release`;
  if (process.env.ROSTER_REQUIRE_PEERS) throw new Error(reason);
  process.stderr.write(`skipping tests: ${reason}\n`);
  return undefined;
}
