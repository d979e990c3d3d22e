import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { listCommandNames, ROSTER_GROUPS, V3_GROUPS } from '../../ctl/cli/catalog.ts';
import { rosterctl } from '../ctl/run-ctl.ts';
import { rosterMain } from '../support/roster.ts';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const readSource = (path: string): string => readFileSync(`${ROOT}/${path}`, 'utf8');
const readRosterHelp = (...words: string[]): string =>
  execFileSync(process.execPath, [rosterMain, ...words, '--help'], { encoding: 'utf8' });

/** Reads the dispatch table from the source, because importing the entry point would run it. */
function listRosterCommands(): string[] {
  const [table] = /^const commands\b.*?^};/ms.exec(readSource('cli/main.ts'))!;
  return [...table.matchAll(/^ {2}(?:async )?'?([a-z-]+)/gm)]
    .map(([, name]) => name!)
    .filter((name) => name !== 'help');
}

/** Returns the command names under each heading that has any. */
function parseGroups(help: string): string[][] {
  const sections = help.match(/^\S.*:\n(?: .*\n)+/gm) ?? [];
  return sections
    .map((text) => [...(text.match(/(?<=^ {2})[a-z][a-z-]*/gm) ?? [])])
    .filter((names) => names.length > 0);
}

describe.each([
  {
    program: 'roster',
    help: readRosterHelp(),
    commands: listRosterCommands(),
    example: 'roster dev',
    first: ['registrator', 'confd', 'exec'],
    last: ['snapshot', 'recover', 'convert', 'gateway', 'grpc-proxy'],
  },
  {
    program: 'rosterctl',
    help: (await rosterctl(['--help'])).stdout,
    commands: listCommandNames([...V3_GROUPS, ...ROSTER_GROUPS]),
    example: 'rosterctl service list',
    first: ['service', 'deploy', 'node', 'route', 'certificate', 'failing', 'events', 'config'],
    last: ['alarm', 'compaction', 'defrag', 'move-leader', 'downgrade', 'hashkv', 'check', 'make-mirror'],
  },
])('$program --help', ({ program, help, commands, example, first, last }) => {
  const groups = parseGroups(help);

  it('lists every command in exactly one group', () => {
    expect(groups.flat().sort()).toEqual(commands.toSorted());
  });

  it('starts with services, routes and configuration, and ends with etcd maintenance', () => {
    expect(groups.flat().slice(0, first.length)).toEqual(first);
    expect(groups.at(-1)).toEqual(last);
  });

  it('shows an example before the commands', () => {
    expect(help.slice(0, help.indexOf(`\n  ${first[0]} `))).toContain(`\nExamples:\n  $ ${example}\n`);
  });

  it('fits in 80 columns', () => {
    expect(help).not.toMatch(/.{81}/);
  });

  it('says where each package installs the tutorial', () => {
    const { name, files } = JSON.parse(readSource('package.json'));
    expect(help.slice(help.indexOf('\nTutorial:\n')).match(/\S.*?\.md/g)).toEqual([
      '/usr/share/doc/roster/docs/start.md',
      `$(npm root -g)/${name}/docs/start.md`,
      './docs/start.md',
    ]);
    expect(existsSync(`${ROOT}/docs/start.md`)).toBe(true);
    expect(files).toContain('docs');
  });

  it('has the same groups and tutorial in the man page', () => {
    const page = readSource(`dist/man/${program}.1`).replaceAll('\\-', '-');
    const headings = help.match(/^\S.*(?=:$)/gm)!.map((heading) => `.SH ${heading.toUpperCase()}`);
    expect(page.split('\n').filter((line) => headings.includes(line))).toEqual(headings);
  });
});

it('rosterctl --help loads no command module', async () => {
  const spies = [...V3_GROUPS, ...ROSTER_GROUPS].map((group) => vi.spyOn(group, 'load'));
  onTestFinished(() => {
    for (const spy of spies) spy.mockRestore();
  });
  await rosterctl(['--help']);
  expect(spies.flatMap(({ mock }) => mock.calls)).toEqual([]);
});

describe.each([
  ['registrator', 'agent'],
  ['confd', 'renderer'],
])('roster %s is called the %s', (command, role) => {
  it('in the list of commands and the man page title', () => {
    expect(readRosterHelp()).toMatch(new RegExp(`^ {2}${command} .*${role}`, 'm'));
    expect(readSource(`dist/man/roster-${command}.1`)).toMatch(new RegExp(`^\\.SH NAME\\n.*${role}`, 'm'));
  });

  it('in its own description and in that of roster init', () => {
    expect(readRosterHelp(command).split('\n\n')[1]).toContain(role);
    expect(readRosterHelp('init').replaceAll('\n', ' ')).toContain(`${role} (roster ${command})`);
  });

  it('in every introduction in the manual that names the command', () => {
    const pages = readdirSync(`${ROOT}/docs`).filter((name) => name.endsWith('.md'));
    const withoutRole = pages.filter((name) => {
      const [introduction = ''] = readSource(`docs/${name}`).split('\n## ');
      return introduction.includes(`roster ${command}`) && !introduction.toLowerCase().includes(role);
    });
    expect(withoutRole).toEqual([]);
  });
});
