import { PassThrough, Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { Help } from 'commander';
import { expect, it, onTestFinished, vi } from 'vitest';
import { run as runRosterctl } from '../../../ctl/cli/run.ts';
import { RELEASED_VERSIONS } from '../../support/released-versions.ts';
import { findMissing, readLists } from './lists.ts';
import { observeSurface } from './observe.ts';
import { createRunner, type Run } from './observers/build.ts';

/** Released entries that the product no longer has, each with its reason. */
const KNOWN_BREAKS = [
  // Both have been gauges, as in etcd, since the second build of 0.1.0.
  '0.1.0-early: metric server etcd_server_proposals_applied_total counter',
  '0.1.0-early: metric server etcd_server_proposals_committed_total counter',
];

const runBuild = createRunner(process.cwd());

/** Runs rosterctl in this process, because a process for each of its commands would take most of a minute. */
const run: Run = async (program, args) => {
  if (program === 'roster') return runBuild(program, args);
  const stdout = new PassThrough();
  const { signal } = new AbortController();
  await runRosterctl(args, { stdin: Readable.from([]), stdout, stderr: stdout, env: {}, signal });
  return text(stdout.end());
};

/** A renamed rosterctl command or flag keeps working under its released name, which the help no longer shows. */
function revealHiddenNames(): void {
  const spies = [
    vi.spyOn(Help.prototype, 'visibleCommands').mockImplementation((command) => [...command.commands]),
    vi.spyOn(Help.prototype, 'visibleOptions').mockImplementation((command) => [...command.options]),
  ];
  onTestFinished(() => {
    for (const spy of spies) spy.mockRestore();
  });
}

it('has a list for every released version', () => {
  expect([...readLists().keys()].sort()).toEqual(RELEASED_VERSIONS.map(({ name }) => name).sort());
});

it('keeps the exports, commands, flags, routes and metrics of every released version', async () => {
  revealHiddenNames();
  expect(findMissing(readLists(), await observeSurface(process.cwd(), run))).toEqual(KNOWN_BREAKS);
});
