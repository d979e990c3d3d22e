import { buildVersion } from '../../e2e/cluster/releases.ts';
import { writeList } from './lists.ts';
import { observeSurface } from './observe.ts';
import { readManifest } from './observers/build.ts';

/** Builds a released commit, and records what it adds to the other lists. */
export async function recordRelease(commit: string): Promise<void> {
  const build = buildVersion(commit);
  try {
    const name = `${readManifest(build.folder).version}-${commit}`;
    const added = writeList(name, await observeSurface(build.folder));
    console.log(`${name} adds ${added.length} entries`);
  } finally {
    build.remove();
  }
}
