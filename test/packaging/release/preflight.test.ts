import { execFileSync, spawnSync } from 'node:child_process';
import {
  appendFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { VERSION_PATTERNS } from '../../../packaging/release/versions.mjs';
import { ROSTER_VERSION } from '../../../server/config/version.ts';
import { isOutsideSite } from '../checkout.ts';

describe('npm run release', () => {
  let directory = '';
  const resolvePath = (path: string) => join(directory, 'checkout', path);
  const git = (...args: string[]) =>
    execFileSync('git', ['-c', 'user.name=Test', '-c', 'user.email=test@example.org', ...args], {
      cwd: resolvePath('.'),
    });
  const commit = () => git('commit', '--quiet', '--all', '--no-gpg-sign', '--message', 'change');

  /** The PATH has only Git and a stand-in for APT, so a check that wrongly passes cannot start a build. */
  function expectRejection(...args: string[]) {
    const { status, stderr } = spawnSync(process.execPath, [resolvePath('packaging/release/release.mjs'), ...args], {
      env: { PATH: join(directory, 'bin') },
      encoding: 'utf8',
    });
    expect({ status, hasOutput: existsSync(resolvePath('release')) }).toEqual({ status: 1, hasOutput: false });
    return expect(stderr);
  }

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'roster-preflight-'));
    mkdirSync(join(directory, 'bin'));
    symlinkSync(execFileSync('sh', ['-c', 'command -v git'], { encoding: 'utf8' }).trim(), join(directory, 'bin/git'));
    writeFileSync(join(directory, 'bin/apt-get'), '#!/bin/sh\n', { mode: 0o755 });
    for (const path of ['packaging', 'package.json', ...Object.keys(VERSION_PATTERNS)])
      cpSync(path, resolvePath(path), { recursive: true, filter: isOutsideSite });
    // The section of a version that has just been started is empty, which would fail an earlier check.
    writeFileSync(resolvePath('CHANGELOG.md'), `# Changelog\n\n## ${ROSTER_VERSION}\n\n- A change.\n`);
    git('init', '--quiet');
    git('add', '.');
    commit();
  });
  afterEach(() => rmSync(directory, { recursive: true, force: true }));

  it('rejects modified and untracked files', () => {
    appendFileSync(resolvePath('README.md'), 'more');
    writeFileSync(resolvePath('notes.txt'), '');
    expectRejection().toMatch(/uncommitted changes; commit them or .*\n +M README\.md\n +\?\? notes\.txt\n$/);
  });

  it('rejects sources without Git history', () => {
    rmSync(resolvePath('.git'), { recursive: true });
    expectRejection().toContain('is not a Git checkout; clone the repository');
  });

  it('lists the files whose version disagrees', () => {
    const path = resolvePath('core/util/roster-version.ts');
    writeFileSync(path, readFileSync(path, 'utf8').replace(ROSTER_VERSION, '0.0.1'));
    commit();
    expectRejection().toContain('set it in these files and commit:\n  core/util/roster-version.ts has 0.0.1\n');
  });

  it('names the packages that provide missing tools', () => {
    expectRejection().toMatch(/run apt-get install .*binutils-.* qemu-user-static /);
  });

  it('rejects an unknown flag', () => {
    expectRejection('--fast').toContain("Unknown option '--fast'");
  });
});
