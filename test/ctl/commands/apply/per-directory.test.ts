import { expect, it } from 'vitest';
import { SUBDIRECTORIES_MAX } from '../../../../ctl/commands/apply/per-directory.ts';
import { formatSubscriberKey } from '../../../../model/releases/report.ts';
import { createTempDirFactory } from '../../temp-dirs.ts';
import { useStore } from './fixture.ts';

const ROOT = '/config/prod/';
const FIRST = { 'blog/theme': 'dark', 'shop/pool': '10' };
const SECOND = { 'blog/theme': 'light', 'shop/pool': '20' };
const makeTempDir = createTempDirFactory();
const { run, runWith, readValues } = useStore();
const FLAGS = ['--prefix', ROOT, '--per-directory', '--prune', '-m', 'merge'];
const apply = async (files: Record<string, string>, ...flags: string[]) =>
  run('apply', await makeTempDir(files), ...FLAGS, ...flags);
const report = (name: string, runs: number) =>
  run(
    'put',
    formatSubscriberKey(`${ROOT}${name}/`, name),
    JSON.stringify({ labels: {}, process: 'p', node: name, runs }),
  );
const parseLines = (text: string) =>
  text
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));

it('publishes a release for each subdirectory that has changed', async () => {
  expect((await apply(FIRST, '--plan')).code).toBe(2);
  expect(await readValues(ROOT)).toEqual({});
  await apply(FIRST);
  const { code, stdout } = await apply({ ...FIRST, 'shop/pool': '20' });
  expect([code, stdout.split('\n').slice(-3)]).toEqual([
    0,
    ['blog: Nothing to change.', 'shop: Published release 2 of /config/prod/shop/ to all instances.', ''],
  ]);
  expect(parseLines((await apply(SECOND, '-w', 'json')).stdout)).toMatchObject([
    { prefix: `${ROOT}blog/`, release: 2 },
    { prefix: `${ROOT}shop/`, release: null },
  ]);
  expect((await apply(SECOND, '--plan')).code).toBe(0);
});

it('treats a structured file as a subdirectory', async () => {
  const { stdout } = await apply({ 'shop.yaml': 'db: { pool: 10 }' }, '--lossless');
  expect(stdout).toContain('Published release 1 of /config/prod/shop/ ');
});

it.each([
  ['a conflict', ['put', `${ROOT}shop/pool`, '11'], 'found 1 conflict'],
  ['a canary', ['config', 'publish', `${ROOT}shop/`, 'x=1', '-m', 'x', '--canary', '1'], 'canary in progress'],
])('changes nothing if a later subdirectory has %s', async (_, command, message) => {
  await apply(FIRST);
  await report('shop', 1);
  await run(...command);
  for (const flags of [['--plan'], []]) {
    const { code, stderr } = await apply(SECOND, ...flags);
    expect([code, stderr]).toEqual([1, expect.stringContaining(`shop: Error: ${message}`)]);
    expect(stderr).toContain('Error: cannot apply shop: nothing was changed in any subdirectory');
  }
  expect(await readValues(ROOT)).toMatchObject({ 'blog/theme': 'dark' });
});

it('rejects loose files, an empty directory, too many subdirectories and a canary', async () => {
  const files = { ...FIRST, 'README.md': 'x' };
  expect((await apply(files)).stderr).toContain('has files outside its subdirectories: README.md');
  expect((await apply({})).stderr).toContain('contains no files');
  const many = Array.from({ length: SUBDIRECTORIES_MAX + 1 }, (_, i) => [`s${i}/a`, '1']);
  expect((await apply(Object.fromEntries(many))).stderr).toContain('the limit is');
  expect((await apply(FIRST, '--canary', '1')).stderr).toContain('--canary cannot be used');
  expect(await readValues(ROOT)).toEqual({});
  expect((await apply(files, '--exclude', 'README.md')).code).toBe(0);
});

it('keeps the keys of a removed subdirectory until the printed command deletes them', async () => {
  await apply(FIRST);
  const files = { 'shop/pool': '10' };
  const { code, stderr } = await apply(files, '--force');
  expect([code, await readValues(ROOT)]).toEqual([0, FIRST]);
  expect((await apply(files, '--plan')).code).toBe(2);
  expect(await apply(FIRST, '--plan', '--exclude', 'blog')).toMatchObject({ code: 0, stderr: '' });
  const [, flags] = /rosterctl apply "\$\(mktemp -d\)" (.*)/.exec(stderr)!;
  expect((await run('apply', await makeTempDir({}), ...flags!.split(' '))).code).toBe(0);
  expect(await readValues(ROOT)).toEqual(files);
  expect(await apply(files)).toMatchObject({ code: 0, stderr: '' });
});

it('waits for all rollouts at once, and again when the job is retried', async () => {
  await apply(FIRST);
  for (const name of ['blog', 'shop']) await report(name, 1);
  const args = ['apply', await makeTempDir(SECOND), ...FLAGS, '--wait'];
  let stderr = '';
  const done = runWith({ onStderr: (text) => (stderr = text) }, ...args);
  await expect.poll(() => stderr).toContain('shop: Waiting: 0 of 1');
  await report('shop', 2);
  await run('put', `${ROOT}blog/theme`, 'hotfix');
  expect(await done).toMatchObject({ code: 1, stdout: expect.stringContaining('shop: Rolled out: 1 of 1') });
  expect(stderr).toContain('Error: the rollout did not complete for blog\n');
  await run('put', `${ROOT}blog/theme`, 'light');
  expect(await run(...args, '--timeout', '1s')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('blog: Error: timed out'),
  });
  await report('blog', 2);
  expect((await run(...args)).code).toBe(0);
});

it('fails a retried job if no instance reports on a subdirectory', async () => {
  await apply(FIRST);
  await report('blog', 1);
  expect(await apply(FIRST, '--wait', '--timeout', '1s')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('the rollout did not complete for'),
  });
});

it('adopts the keys that were applied as one directory', async () => {
  await run('apply', await makeTempDir({ ...FIRST, 'shop/old': '1' }), '--prefix', ROOT);
  const files = { ...FIRST, 'shop/pool': '20' };
  expect(await apply(files)).toMatchObject({ code: 0, stderr: '' });
  expect(await readValues(ROOT)).toEqual(files);
  expect((await apply({ ...SECOND, 'shop/old': '2' })).code).toBe(0);
});
