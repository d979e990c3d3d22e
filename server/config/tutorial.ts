/** Lists every kind of installation, because the man pages are generated from this text before Roster is installed. */
export const TUTORIAL_HELP = `Tutorial:
  /usr/share/doc/roster/docs/start.md   Debian package
  $(npm root -g)/rosterd/docs/start.md  npm package; omit -g in a project
  ./docs/start.md                       in the unpacked tarball or a checkout`;
