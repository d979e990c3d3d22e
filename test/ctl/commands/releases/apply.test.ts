/** Tests how `rosterctl apply` interacts with releases, and how plans are validated. */
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { formatSubscriberKey } from '../../../../model/releases/report.ts';
import { type EmbeddedStore, startEmbedded } from '../../../support/embedded.ts';
import { type Outcome, rosterctl } from '../../run-ctl.ts';
import { createTempDirFactory } from '../../temp-dirs.ts';

const PREFIX = '/config/web/';
const makeTempDir = createTempDirFactory();
let store: EmbeddedStore;

const run = (...args: string[]) => rosterctl(args, { env: { ETCDCTL_ENDPOINTS: store.endpoint } });
const config = (command: string, ...args: string[]) => run('config', command, PREFIX, '-m', 'why', ...args);
const apply = async (files: Record<string, string>, ...args: string[]) =>
  run('apply', await makeTempDir(files), '--prefix', PREFIX, '--prune', ...args);
const readNames = async () =>
  (await run('get', PREFIX, '--prefix', '--keys-only')).stdout.replaceAll(PREFIX, '').split('\n').filter(Boolean);
const subscribe = () =>
  run('put', formatSubscriberKey(PREFIX, 'app'), '{"runs": 1, "labels": {}, "process": "p", "node": "n1"}');

beforeAll(async () => {
  store = await startEmbedded();
});
afterEach(() => run('del', '/', '--prefix'));
afterAll(() => store?.stop());

const ONE_KEY = { a: '1' };
const TWO_KEYS = { a: '1', b: '2' };

it.each<[string, () => Promise<Outcome>]>([
  ['a release', () => apply(ONE_KEY, '-m', 'x')],
  ['a promoted canary', () => apply(ONE_KEY, '-m', 'x', '--canary', '1').then(() => config('promote'))],
  ['a run without -m', () => apply(ONE_KEY).then(() => config('publish'))],
])('resumes managing a key after rolling back %s that pruned it', async (_, prune) => {
  await apply(TWO_KEYS, '-m', 'x');
  await subscribe();
  expect((await prune()).code).toBe(0);
  for (const names of [['a', 'b'], ['a'], ['a', 'b']]) {
    await config('rollback');
    expect(await readNames()).toEqual(names);
  }
  expect((await apply(ONE_KEY, '--plan')).stdout).toContain(`- ${PREFIX}b  "2"\n    rolled back`);
  expect((await apply(TWO_KEYS, '-m', 'x')).code).toBe(0);
  await apply(ONE_KEY, '-m', 'x');
  expect(await readNames()).toEqual(['a']);
});

it('does not reclaim a pruned key that another writer recreated, even across a rollback', async () => {
  await apply(TWO_KEYS, '-m', 'x');
  await apply(ONE_KEY, '-m', 'x');
  await config('publish', 'b=2');
  expect((await apply(ONE_KEY, '--plan')).code).toBe(0);
  await config('publish', '--delete', 'b');
  await config('rollback');
  await apply(ONE_KEY, '-m', 'x');
  expect(await readNames()).toEqual(['a', 'b']);
});

it("does not take over another writer's key through a forced promotion or an aborted canary", async () => {
  await config('publish', 'other=1');
  await subscribe();
  await apply(ONE_KEY, '-m', 'x', '--canary', '1');
  await run('put', `${PREFIX}other`, 'hotfix');
  await config('promote', '--force');
  await apply(TWO_KEYS, '-m', 'x', '--canary', '1');
  await config('abort');
  await config('publish', 'other=2');
  expect((await run('config', 'publish', `${PREFIX}@3`)).code).toBe(0);
  await apply(ONE_KEY, '-m', 'x');
  expect(await readNames()).toEqual(['a', 'other']);
});

it('rejects the same inputs with --plan as without it', async () => {
  const expectRejected = async (text: string, command: (...flags: string[]) => Promise<Outcome>) => {
    for (const flags of [['--plan'], []])
      expect(await command(...flags)).toMatchObject({ code: 1, stderr: expect.stringContaining(text) });
  };
  const canary = ['-m', 'x', '--canary', '1'];
  await expectRejected('requires a stable release', (...flags) => apply(TWO_KEYS, ...canary, ...flags));
  await apply({ a: 'text', b: '2' }, '-m', 'x');
  const exported = (await run('export', '--prefix', PREFIX)).stdout;
  await apply(TWO_KEYS, '-m', 'x');
  const files = await makeTempDir({
    exported,
    schema: '{"required": ["b"], "properties": {"a": {"type": "integer"}}}',
  });
  await run('config', 'schema', PREFIX, `${files}/schema`);
  await expectRejected('missing required', (...flags) => apply(ONE_KEY, '-m', 'x', ...flags));
  await expectRejected('contains no files', (...flags) => apply({}, ...flags));
  await expectRejected('request size limit', (...flags) => apply({ ...TWO_KEYS, c: 'x'.repeat(1_600_000) }, ...flags));
  await expectRejected('a release is limited to', (...flags) =>
    config('publish', `c=${'x'.repeat(600_000)}`, ...flags),
  );
  await expectRejected('no instances', (...flags) => config('publish', 'a=2', ...canary, ...flags));
  await expectRejected('expected an integer', (...flags) => run('import', `${files}/exported`, '--yes', ...flags));
  await subscribe();
  await config('publish', 'a=2', ...canary);
  await expectRejected('canary in progress', (...flags) => apply({ ...TWO_KEYS, c: '3' }, '-m', 'x', ...flags));
});

it('prints one line of JSON', async () => {
  const json = async (files: Record<string, string>, ...flags: string[]) => {
    const { code, stdout } = await apply(files, '-w', 'json', ...flags);
    return [code, JSON.parse(stdout)];
  };
  const result = { prefix: PREFIX, release: null, canary: [], changes: [] };
  const changes = [{ change: '+', key: `${PREFIX}a`, from: null, to: '1' }];
  expect(await json(ONE_KEY, '--plan')).toEqual([2, { ...result, changes }]);
  expect(await json(ONE_KEY)).toEqual([0, { ...result, changes }]);
  expect(await json(ONE_KEY)).toEqual([0, result]);
  expect(await json(ONE_KEY, '-m', 'x')).toEqual([0, { ...result, release: 1 }]);
  const conflicts = [{ change: '~', key: `${PREFIX}a`, reason: 'modified since the last apply', by: 'alice' }];
  await run('put', `${PREFIX}a`, 'secret', '--author', 'alice');
  expect(await json(ONE_KEY, '--keys-only')).toEqual([1, { ...result, conflicts }]);
  await subscribe();
  expect(await json(TWO_KEYS, '--force', '-m', 'x', '--canary', '1')).toMatchObject([
    0,
    { release: 2, canary: ['app'] },
  ]);
});
