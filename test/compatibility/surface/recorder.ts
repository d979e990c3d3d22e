import { buildVersion } from '../../e2e/cluster/releases.ts';
import { RELEASED_VERSIONS } from '../../support/released-versions.ts';
import { writeList } from './lists.ts';
import { observeSurface } from './observe.ts';

/** Builds a released commit, and records what it adds to the other lists. */
export async function recordRelease(commit: string): Promise<void> {
  const { name } = RELEASED_VERSIONS.find((released) => commit.startsWith(released.commit)) ?? {};
  if (name === undefined) throw new Error(`${commit} is not released; add it to test/support/released-versions.ts`);
  const build = buildVersion(commit);
  try {
    const added = writeList(name, await observeSurface(build.folder));
    console.log(`${name} adds ${added.length} entries`);
  } finally {
    build.remove();
  }
}
