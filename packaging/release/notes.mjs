/** Returns the release notes for `version`: its section of the changelog, and the commit that it was built from. */
export function formatReleaseNotes(changelog, version, commit) {
  const section = changelog.split(/^## /m).find((text) => text.startsWith(`${version}\n`));
  const changes = section?.slice(version.length).trim();
  if (!changes) throw new Error(`CHANGELOG.md lists no changes for ${version}; add them under "## ${version}"`);
  // Relative links break outside the repository, but the paths are also valid inside the packages.
  const text = changes.replace(/\[([^\]]+)\]\((?![a-z]+:)([^)#]*)[^)]*\)/g, (_, label, path) =>
    path === '' ? label : `${label} (\`${path}\`)`,
  );
  return `# Roster ${version}\n\nBuilt from commit ${commit}.\n\n${text}\n`;
}
