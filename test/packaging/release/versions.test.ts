import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { findVersionMismatches, VERSION_PATTERNS } from '../../../packaging/release/versions.mjs';

const read = (path: string) => readFileSync(path, 'utf8');
const { version } = JSON.parse(read('package.json')) as { version: string };

const checkAfterEdit = (edited: string, edit: (text: string) => string) =>
  findVersionMismatches(version, (path) => (path === edited ? edit(read(path)) : read(path)));

describe('the version in package.json', () => {
  it('matches every file that repeats it', () => {
    expect(findVersionMismatches(version, read)).toEqual([]);
  });

  it.each(Object.keys(VERSION_PATTERNS))('is compared with %s', (path) => {
    expect(checkAfterEdit(path, (text) => text.replaceAll(version, '9.9.9-rc.1'))).toEqual([`${path} has 9.9.9-rc.1`]);
    expect(checkAfterEdit(path, () => '')).toEqual([`${path} has no version`]);
  });

  it('is compared with every occurrence in a file', () => {
    const edit = (text: string) => `${text}\nnpm install rosterd-0.0.1.tgz`;
    expect(checkAfterEdit('docs/install.md', edit)).toEqual(['docs/install.md has 0.0.1']);
  });

  it('must be the first section of the changelog', () => {
    const edit = (text: string) => text.replace('\n## ', '\n## Unreleased\n\n## ');
    expect(checkAfterEdit('CHANGELOG.md', edit)).toEqual(['CHANGELOG.md has Unreleased']);
  });
});
