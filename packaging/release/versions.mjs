const IMAGE_TAG = /newTag: (\S+)/g;
const ARTIFACT_NAME = /\brosterd?[-_](\d\S*?)(?:_\w+\.deb|-linux-|\.tgz)/g;

/** The files that repeat the version in package.json, with a pattern that captures each occurrence. */
export const VERSION_PATTERNS = {
  'package-lock.json': /"name": "rosterd",\s+"version": "(.*)"/g,
  'core/util/roster-version.ts': /ROSTER_VERSION = '(.*)'/g,
  // Only the first section.
  'CHANGELOG.md': /^.*?\n## ([^\n]*)/gs,
  'packaging/kubernetes/kustomization.yaml': IMAGE_TAG,
  'packaging/kubernetes/agent/kustomization.yaml': IMAGE_TAG,
  'README.md': ARTIFACT_NAME,
  'docs/install.md': ARTIFACT_NAME,
};

/** Describes each file that disagrees with `version`. `read` returns the contents of a file in the repository. */
export function findVersionMismatches(version, read) {
  return Object.entries(VERSION_PATTERNS).flatMap(([path, pattern]) => {
    const found = new Set(Array.from(read(path).matchAll(pattern), ([, text]) => text));
    if (found.size === 0) return [`${path} has no version`];
    found.delete(version);
    return found.size === 0 ? [] : [`${path} has ${[...found].join(', ')}`];
  });
}
