import { execFileSync, spawnSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { beforeAll, describe, expect, it } from 'vitest';
import { listCommandNames, ROSTER_GROUPS, V3_GROUPS } from '../../ctl/cli/catalog.ts';
import { requirePeers } from '../support/peers.ts';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const PAGES = join(ROOT, 'dist/man');

describe('files generated from the help text', () => {
  const roster = (...args: string[]) =>
    execFileSync(process.execPath, [join(ROOT, 'dist/server/main.js'), ...args], { encoding: 'utf8' });
  let commands: string[] = [];
  beforeAll(() => {
    commands = [...roster('help').matchAll(/^ {2}([a-z-]+) {2}/gm)].map(([, name]) => name!);
  });

  it('include every man page listed in package.json, with no lint errors', (context) => {
    const { man } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
    const pages = readdirSync(PAGES).sort();
    expect(pages).toEqual(
      [
        'roster.1',
        'rosterctl.1',
        ...commands.filter((name) => name !== 'version').map((name) => `roster-${name}.1`),
      ].sort(),
    );
    expect([...man].sort()).toEqual(pages.map((page) => `./dist/man/${page}`));
    const { mandoc } = requirePeers(context, 'mandoc');
    const { stdout } = spawnSync(mandoc, ['-T', 'lint', '-W', 'warning', ...pages], { cwd: PAGES, encoding: 'utf8' });
    // The pages show the version instead of a date.
    expect(stdout.split('\n').filter((line) => !line.includes('missing date'))).toEqual(['']);
  });

  it('document every flag', () => {
    const extractFlags = (text: string) => new Set(text.replaceAll('\\-', '-').match(/--[a-z][\w-]+/g));
    for (const name of commands.filter((command) => command !== 'version')) {
      const described = extractFlags(readFileSync(join(PAGES, `roster-${name}.1`), 'utf8'));
      expect([...extractFlags(roster(name, '--help'))].filter((flag) => !described.has(flag))).toEqual([]);
    }
    const page = readFileSync(join(PAGES, 'rosterctl.1'), 'utf8').replaceAll('\\-', '-');
    expect(
      listCommandNames([...V3_GROUPS, ...ROSTER_GROUPS]).filter((name) => !page.includes(`.SS "rosterctl ${name}`)),
    ).toEqual([]);
  });

  it('include shell completions for commands, subcommands and flags', () => {
    const script = `source dist/completion/bash/roster
try() { COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _roster; echo "\${COMPREPLY[*]}"; }
try roster reg; try roster snapshot re; try roster serve --data; try roster registrator exec --dra
try roster exec --sna`;
    const lines = execFileSync('bash', ['-c', script], { cwd: ROOT, encoding: 'utf8' }).trim().split('\n');
    expect(lines).toEqual(['registrator', 'restore', '--data-dir', '--drain', '--snapshot']);
  });
});
