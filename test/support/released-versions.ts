/** The commit of every released version, oldest first. The upgrade and compatibility tests build these commits. */
export const RELEASED_COMMITS = {
  // An earlier build of 0.1.0, which uses data format 1.
  '0.1.0-early': 'c66def1',
  '0.1.0': '80910da',
  '0.2.0': '799d9692',
  '0.3.0': '0057cb10',
  '0.4.0': '1f54f97d',
  '0.5.0': 'a3406ab3',
} as const;

/** `version` is the version that the build reports. */
export const RELEASED_VERSIONS = Object.entries<string>(RELEASED_COMMITS).map(([name, commit]) => ({
  name,
  version: name.split('-')[0]!,
  commit,
}));

/** Rolling upgrades, downgrades and the recorded interfaces start from this version. Older ones only wrote data. */
export const LAST_RELEASED = RELEASED_VERSIONS.at(-1)!;
