import { buildVersion } from '../../e2e/cluster/releases.ts';
import { LAST_RELEASED } from '../../support/released-versions.ts';
import { writeList } from './list.ts';
import { observeSurface } from './observe.ts';

export async function recordLastRelease(): Promise<void> {
  const { commit, version } = LAST_RELEASED;
  const build = buildVersion(commit);
  try {
    writeList({ version, entries: await observeSurface(build.folder) });
    console.log(`recorded the surface of ${version}`);
  } finally {
    build.remove();
  }
}
