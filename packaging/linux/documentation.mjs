/** The documentation in the tarball and the Debian package. It keeps the repository's layout, so that its links work. */
export const DOCUMENTATION = ['README.md', 'CHANGELOG.md', 'SECURITY.md', 'docs', 'schemas'];
