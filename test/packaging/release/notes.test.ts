import { describe, expect, it } from 'vitest';
import { formatReleaseNotes } from '../../../packaging/release/notes.mjs';

describe('release notes', () => {
  const changelog = '# Changelog\n\n## 1.2.10\n\n- Newer.\n\n## 1.2.1\n\n### Fixed\n\n- A bug.\n\n## 1.2.0\n\n';

  it("contain the commit and only the version's changes", () => {
    expect(formatReleaseNotes(changelog, '1.2.1', 'abc1234')).toBe(
      '# Roster 1.2.1\n\nBuilt from commit abc1234.\n\n### Fixed\n\n- A bug.\n',
    );
  });

  it('replace relative links with paths, and keep absolute links', () => {
    const links = '[Tokens](docs/tokens.md#create), [below](#100), [etcd](https://example.org/a#b)';
    expect(formatReleaseNotes(`## 1.0.0\n${links}`, '1.0.0', 'abc1234')).toContain(
      'Tokens (`docs/tokens.md`), below, [etcd](https://example.org/a#b)',
    );
  });

  it.each(['1.2.0', '2.0.0'])('are rejected for %s, which lists no changes', (version) => {
    expect(() => formatReleaseNotes(changelog, version, 'abc1234')).toThrow(`add them under "## ${version}"`);
  });
});
