/** Tests how `apply` treats rollbacks, failed releases and hotfixes. */
import { beforeEach, describe, expect, it } from 'vitest';
import { RELEASES_PREFIX } from '../../../../model/releases/prefixes.ts';
import { formatSubscriberKey } from '../../../../model/releases/report.ts';
import { createTempDirFactory } from '../../temp-dirs.ts';
import { useStore } from './fixture.ts';

type Files = Record<string, string>;

const PREFIX = '/config/web/';
const makeTempDir = createTempDirFactory();
const { run, runWith, readValues } = useStore();
const config = (command: string, ...args: string[]) =>
  run('config', command, PREFIX, '-m', 'why', '--author', 'bob', ...args);
const apply = async (files: Files, ...args: string[]) =>
  run('apply', await makeTempDir(files), '--prefix', PREFIX, '--prune', ...args);
const merge = (files: Files, ...args: string[]) => apply(files, '-m', 'merge', ...args);
const markFailed = () => run('put', `${RELEASES_PREFIX}${PREFIX}failed`, '{"2":"failed"}');

const GOOD = { pool: '10', ttl: '1', old: '1', other: '1' };
const BAD = { pool: '1O', ttl: '2', added: '1', other: '1' };

describe.each([
  ['a release that did not halt', false, 'rolled back from release 2 (by bob in release 3)'],
  ['a failed release', true, 'release 2 of /config/web/ failed with the same changes to added, old, pool and ttl'],
])('after the rollback of %s', (_, hasFailed, message) => {
  async function rollBack(): Promise<void> {
    await merge(GOOD);
    await merge(BAD);
    await config('rollback');
    if (hasFailed) await markFailed();
  }

  it.each<[string, Files]>([
    ['a fix', { ...BAD, pool: '20' }],
    ['a revert of one value', { ...BAD, pool: '10' }],
    ['a revert of the deletion', { ...BAD, old: '1' }],
    ['a revert of the addition', { pool: '1O', ttl: '2', other: '1' }],
    ['a full revert', GOOD],
  ])('accepts %s, and the next merge', async (_, files) => {
    await rollBack();
    const stderr =
      files === GOOD ? '' : expect.stringMatching(/^Warning: applying rolled-back changes again: .*ttl\n$/);
    expect(await merge(files)).toMatchObject({ code: 0, stderr });
    expect(await readValues(PREFIX)).toEqual(files);
    expect(await merge({ ...files, other: '2' })).toMatchObject({ code: 0, stderr: '' });
  });

  it('rejects a retry and an unrelated merge until they are forced', async () => {
    await rollBack();
    for (const files of [BAD, { ...BAD, other: '2' }]) {
      for (const flags of [['-m', 'x'], ['-m', 'x', '--plan'], [], ['--force-key', `${PREFIX}pool`]]) {
        const { code, stdout, stderr } = await apply(files, ...flags);
        expect([code, stdout + stderr]).toEqual([1, expect.stringContaining(message)]);
        expect(stderr).toContain('hint: revert or fix the change in Git');
      }
    }
    expect(await readValues(PREFIX)).toEqual(GOOD);
    const forced = await merge(BAD, '--force');
    expect(forced).toMatchObject({ code: 0, stderr: hasFailed ? `Warning: ${message}\n` : '' });
    expect(await merge({ ...BAD, other: '2' })).toMatchObject({ code: 0, stderr: '' });
  });

  it('still protects a later hotfix', async () => {
    await rollBack();
    await config('publish', 'ttl=5');
    const { code, stdout } = await merge({ ...BAD, pool: '20' });
    expect(code).toBe(1);
    expect(stdout).toContain(
      '1 conflict:\n~ /config/web/ttl\n    "5" -> "2"\n    modified since the last apply (by bob in release 4)\n',
    );
  });
});

it('treats the changes that successive rollbacks undid like those of one', async () => {
  for (const pool of ['1', '2', '3']) await merge({ pool });
  await config('rollback');
  await config('rollback', '--to', '1');
  expect((await merge({ pool: '3' })).stdout).toContain('rolled back from release 3');
  expect((await merge({ pool: '4' })).code).toBe(0);
});

it('rejects the earliest of several undone releases until that release is fixed', async () => {
  for (const [pool, name] of ['10 a', '99 a', '98 a', '98 b'].map((text) => text.split(' ')))
    await merge({ pool: pool!, name: name! });
  await config('rollback', '--to', '1');
  for (const files of [
    { pool: '98', name: 'c' },
    { pool: '98', name: 'a' },
    { pool: '99', name: 'a' },
  ]) {
    expect(await merge(files)).toMatchObject({ code: 1, stdout: expect.stringContaining('rolled back from release') });
  }
  expect(await merge({ pool: '10', name: 'b' })).toMatchObject({
    code: 0,
    stderr: 'Warning: applying rolled-back changes again: name\n',
  });
});

it('accepts the fix of a failed release, although the rollback also undid an earlier one', async () => {
  await merge({ pool: '10', x: '0' });
  await merge({ pool: '10', x: '1' });
  await merge({ pool: '50', x: '1' });
  await config('rollback', '--to', '1');
  await run('put', `${RELEASES_PREFIX}${PREFIX}failed`, '{"3":"failed"}');
  expect((await merge({ pool: '50', x: '2' })).code).toBe(1);
  expect((await merge({ pool: '10', x: '1' })).code).toBe(0);
});

it('accepts a revert after a second rollback has reached the bad release', async () => {
  for (const files of [{ pool: '10' }, { pool: '50' }, { pool: '50', x: '1' }]) await merge(files);
  await config('rollback');
  await config('rollback', '--to', '1');
  expect((await merge({ pool: '10', x: '1' })).code).toBe(0);
});

describe('a rejected release', () => {
  const report = (runs: number, release?: number, why = 'too large') => {
    const rejection = release === undefined ? undefined : { release, why };
    const record = { labels: {}, process: 'p', node: 'x1', runs, rejection };
    return run('put', formatSubscriberKey(PREFIX, 'x1'), JSON.stringify(record));
  };
  const failure = { code: 1, stderr: expect.stringContaining('release 2 of /config/web/ failed') };
  beforeEach(async () => {
    await merge({ pool: '10' });
    await report(1);
  });

  it.each([1, 0])('fails if the instance runs release %i, and no rollback returns to it', async (runs) => {
    await merge({ pool: '50' });
    await report(runs, 2);
    expect(await merge({ pool: '50', x: '1' })).toMatchObject(failure);
    await merge({ pool: '60' });
    await report(runs, 3);
    expect((await merge({ pool: '15' })).code).toBe(0);
    await report(4);
    expect((await config('rollback')).stderr).toMatch(/Skipping release 3, which failed.\nSkipping release 2/);
    expect(await readValues(PREFIX)).toEqual({ pool: '10' });
  });

  it.each<[string, number | undefined, number, string]>([
    ['the service is down', undefined, 1, 'reload failed; the previous files do not work either'],
    ['the instance was already failing', 1, 1, 'bad template'],
    ['the instance has run it', undefined, 2, 'bad template'],
  ])('does not fail if %s', async (_, earlier, runs, why) => {
    await report(1, earlier, why);
    await merge({ pool: '50' });
    await report(runs, 2, why);
    expect((await merge({ pool: '50', x: '1' })).code).toBe(0);
  });

  it('is compared with the release that the instance runs', async () => {
    await merge({ pool: '50' });
    await merge({ pool: '50', x: '2' });
    await report(1, 3);
    expect((await config('rollback', '--plan')).stderr).toMatch(/Skipping release 2/);
    expect((await merge({ pool: '20', x: '2' })).code).toBe(0);
  });

  it('stays failed after a hotfix once --wait has seen it, but not if the instance accepts it after all', async () => {
    await merge({ pool: '50' });
    await report(1, 2);
    expect((await merge({ pool: '50' }, '--wait')).code).toBe(1);
    await report(2);
    expect((await merge({ pool: '50', x: '1' }, '--plan')).code).toBe(2);
    await run('put', `${PREFIX}pool`, '20');
    await merge({ pool: '20' });
    await config('rollback');
    expect(await readValues(PREFIX)).toEqual({ pool: '10' });
  });

  it('keeps excusing an instance that was failing before a failed release', async () => {
    await report(1, 1, 'bad template');
    await merge({ pool: '50' });
    await report(1, 2, 'bad template');
    await run('put', `${RELEASES_PREFIX}${PREFIX}failed`, '{"2":"failed"}');
    await merge({ pool: '12' });
    await report(1, 3, 'bad template');
    expect((await merge({ pool: '12', x: '1' })).code).toBe(0);
  });

  it('is not promoted without --force', async () => {
    await merge({ pool: '50' }, '--canary', '1');
    await report(1, 2);
    expect(await config('promote')).toMatchObject({ code: 1, stderr: expect.stringContaining('x1 rejected') });
    expect((await config('promote', '--force')).code).toBe(0);
  });

  it.each([true, false])('fails as an aborted canary only if it was rejected (%s)', async (isRejected) => {
    await merge({ pool: '50' }, '--canary', '1');
    if (isRejected) await report(1, 2);
    await config('abort');
    await report(1);
    if (isRejected) {
      expect(await merge({ pool: '50' }, '--plan')).toMatchObject(failure);
      await merge({ pool: '11' });
    }
    expect(await merge({ pool: '50' })).toMatchObject(isRejected ? failure : { code: 0 });
  });
});

it('does not take the rollback of a hotfix for a fix in Git', async () => {
  await merge(GOOD);
  await merge({ ...GOOD, pool: '1O' });
  await config('publish', 'ttl=5');
  await config('rollback', '--to', '1');
  expect((await merge({ ...GOOD, pool: '1O' })).code).toBe(1);
});

it('protects a hotfix that a rollback has restored', async () => {
  await merge(GOOD);
  for (const ttl of ['5', '6']) await config('publish', `ttl=${ttl}`);
  await config('rollback');
  expect((await merge({ ...GOOD, other: '2' })).stdout).toContain('last apply (by bob in release 4)');
});

it('recognizes the rollback of a run without -m', async () => {
  await merge(GOOD);
  await apply({ ...GOOD, pool: '1O' });
  await config('rollback', '--to', '1', '--force');
  expect((await apply({ ...GOOD, pool: '1O' })).code).toBe(1);
  expect((await apply({ ...GOOD, pool: '20' })).code).toBe(0);
});

it('names the author of a hotfix, and overwrites only the forced keys', async () => {
  await merge(GOOD);
  await run('put', `${PREFIX}pool`, '11', '--author', 'alice');
  await config('publish', 'ttl=5');
  await run('put', `${PREFIX}pool`, '12', '--author', 'alice');
  const plan = await merge(GOOD, '--plan', '-w', 'json');
  expect(plan).toMatchObject({ code: 1, stderr: expect.stringContaining(`--force-key ${PREFIX}pool\n`) });
  expect(JSON.parse(plan.stdout).conflicts).toMatchObject([{ by: 'alice' }, { by: 'bob', release: 2 }]);
  const force = ['--force-key', `${PREFIX}pool`];
  expect(await merge(GOOD, ...force)).toMatchObject({ code: 1, stderr: expect.stringContaining('found 1 conflict') });
  expect((await merge(GOOD, '--force-key', 'pool')).stderr).toContain('expected a key under /config/web/');
  expect((await merge({ ...GOOD, ttl: '5' }, ...force)).code).toBe(0);
  expect(await readValues(PREFIX)).toEqual({ ...GOOD, ttl: '5' });
});

it('requires --force in every command that would publish failed values', async () => {
  for (const pool of ['10', '1O', '10']) await config('publish', `pool=${pool}`);
  await markFailed();
  for (const command of [
    ['publish', PREFIX, 'pool=1O', 'ttl=1'],
    ['publish', PREFIX, 'pool=1O', '--plan'],
    ['publish', PREFIX, 'pool=1O', '--canary', '1'],
    ['publish', `${PREFIX}@2`],
    ['rollback', PREFIX, '--to', '2'],
  ]) {
    expect(await run('config', ...command, '-m', 'x')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('release 2 of /config/web/ failed with the same changes to pool'),
    });
  }
  expect((await config('publish', 'pool=1O', '--force')).code).toBe(0);
  expect((await config('rollback')).code).toBe(0);
});

it('rejects a damaged encrypted value', async () => {
  expect(await apply({ file: 'sealed(k1.abc\n' })).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('key file: the encrypted value is truncated'),
  });
  expect(await readValues(PREFIX)).toEqual({});
});

it.each([
  ['sealed(k1.abc)\n', 'sealed(k1.abc)'],
  ['sealed(k1.abc)\r\n', 'sealed(k1.abc)'],
  ['{cipher}00ff\n', '{cipher}00ff'],
  ['sealed(k1.abc)\n\n', 'sealed(k1.abc)\n\n'],
  ['password=sealed(k1.abc)\n', 'password=sealed(k1.abc)\n'],
  ['8080\n', '8080\n'],
])('stores the content %j of a file or of standard input as %j', async (content, value) => {
  await apply({ file: content });
  await runWith({ stdin: content }, 'put', `${PREFIX}stdin`);
  expect(await readValues(PREFIX)).toEqual({ file: value, stdin: value });
});
