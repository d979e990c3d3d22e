import { PassThrough, Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { expect, it } from 'vitest';
import { run as runRosterctl } from '../../../ctl/cli/run.ts';
import { LAST_RELEASED } from '../../support/released-versions.ts';
import { findMissing, readList } from './list.ts';
import { observeSurface } from './observe.ts';
import { createRunner, type Run } from './observers/build.ts';

/** Released entries that the product no longer has. Each needs an upgrade step in the changelog. */
const REMOVED = [
  'flag rosterctl diff --from VALUE',
  'flag rosterctl diff --to VALUE',
  'flag rosterctl downgrade enable --force',
  'flag rosterctl downgrade validate --force',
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

it('has the list of the last released version', () => {
  expect(readList().version).toBe(LAST_RELEASED.version);
});

it('keeps the exports, commands, flags, routes and metrics of the last released version', async () => {
  expect(findMissing(readList().entries, await observeSurface(process.cwd(), run))).toEqual(REMOVED);
});
