/** Tests that `--prune` tells other directories' keys from removed files. */
import { expect, it } from 'vitest';
import {
  formatSources,
  formatSourcesKey,
  parseSources,
  SOURCES_BYTES_MAX,
} from '../../../../model/releases/applied.ts';
import { createTempDirFactory } from '../../temp-dirs.ts';
import { useStore } from './fixture.ts';

const PREFIX = '/config/prod/';
const makeTempDir = createTempDirFactory();
const { run, readValues } = useStore();
const readNames = async () => Object.keys(await readValues(PREFIX));
/** Applies `directory` of a new checkout that has the named files. */
async function apply(files: string, directory: string, ...flags: string[]) {
  const checkout = await makeTempDir(Object.fromEntries(`.git/HEAD ${files}`.split(' ').map((name) => [name, '1'])));
  return run('apply', `${checkout}/${directory}`, '--prefix', PREFIX, ...flags);
}
/** Leaves the records as version 0.5.0 wrote them. */
const forgetSources = () => run('del', formatSourcesKey('default', PREFIX));

it.each([true, false])('does not delete every recorded key without --force (sources known: %s)', async (isKnown) => {
  await apply('config/a config/b', 'config');
  if (!isKnown) await forgetSources();
  for (const flags of [['--plan'], []]) {
    expect(await apply('config/c', 'config', '--prune', ...flags)).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('give each directory its own --name'),
    });
  }
  expect((await apply('config/c', 'config')).code).toBe(0);
  expect((await apply('config/c', 'config', '--prune')).code).toBe(1);
  expect(await readNames()).toEqual(['a', 'b', 'c']);
  expect((await apply('config/c', 'config', '--prune', '--force')).code).toBe(0);
  expect(await readNames()).toEqual(['c']);
});

it('recognizes another directory of the repository, even if they have a key in common', async () => {
  const files = 'shop/port shop/db blog/port blog/theme';
  await apply(files, 'shop', '--prune');
  expect(await apply(files, 'blog', '--prune')).toMatchObject({
    code: 1,
    stdout: expect.stringContaining('- /config/prod/db  "1"\n    applied from another directory, shop\n'),
  });
  await apply(files, 'blog');
  expect((await apply(files, 'shop', '--prune')).stdout).toContain('applied from another directory, blog');
  expect((await apply(files, 'shop', '--prune', '--name', 'shop')).code).toBe(0);
  expect(await readNames()).toEqual(['db', 'port', 'theme']);
});

it.each([true, false])('prunes after the directory has moved (sources known: %s)', async (isKnown) => {
  await apply('config/a config/b config/c', 'config');
  if (!isKnown) await forgetSources();
  await apply('config/prod/a config/prod/b config/prod/d', 'config/prod');
  expect((await apply('prod/a', 'prod', '--prune')).code).toBe(0);
  expect(await readNames()).toEqual(['a']);
});

it('limits the size of the list, and skips invalid entries', () => {
  const small = { path: 'é', keys: ['/p/a\xff'] };
  const large = { keys: [`/p/${'k'.repeat(SOURCES_BYTES_MAX)}`] };
  expect(parseSources(formatSources([small, large], '/p/')!, '/p/')).toEqual([small]);
  expect(formatSources([large], '/p/')).toBeUndefined();
  expect(parseSources('[1,{"keys":1},{"path":1,"keys":[]},{"keys":[1,"a"]}]', '/p/')).toEqual([{ keys: ['/p/a'] }]);
});

it('overwrites the keys of another directory of the repository only with --force', async () => {
  const applyPool = async (directory: string, staging: string, ...flags: string[]) => {
    const checkout = await makeTempDir({ '.git/HEAD': '', 'c/prod/pool': '50', 'c/staging/pool': staging });
    return run('apply', `${checkout}/c/${directory}`, '--prefix', PREFIX, ...flags);
  };
  await applyPool('prod', '5');
  expect(await applyPool('staging', '5')).toMatchObject({
    code: 1,
    stdout: expect.stringContaining('applied from another directory, c/prod'),
  });
  expect(await readValues(PREFIX)).toEqual({ pool: '50' });
  expect((await applyPool('staging', '5', '--force')).code).toBe(0);
  expect((await applyPool('staging', '6')).code).toBe(0);
});
