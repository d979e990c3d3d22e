import { readFile, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { writeLookupFile } from '../../../confd/proxies/haproxy/lookup-files.ts';
import { SavedConfig } from '../../../confd/proxies/saved-config.ts';
import { createMarker, isReloadPending } from '../../../confd/targets/target.ts';
import { createTempDirFactory } from '../../ctl/temp-dirs.ts';

const createDir = createTempDirFactory();

/** The state directory holds a configuration that names a table next to it. */
async function openSaved() {
  const [stateDir, runDir] = [await createDir(), await createDir()];
  const [saved, live] = [join(stateDir, 'haproxy.cfg'), join(runDir, 'haproxy.cfg')];
  await writeFile(saved, writeLookupFile(saved, 'old table', 'map'));
  const config = new SavedConfig(live, stateDir, 'idle', isReloadPending);
  expect(await config.open((text) => text)).toBe(true);
  return { config, saved, live };
}

const readTable = async (config: string): Promise<string> => readFile(await readFile(config, 'utf8'), 'utf8');

it('starts with a configuration that does not depend on the state directory', async () => {
  const { config, saved, live } = await openSaved();
  await rm(dirname(saved), { recursive: true });
  expect(await readTable(live)).toBe('old table');
  await config.close();
});

it('saves a configuration with its tables, and removes the earlier ones', async () => {
  const { config, saved, live } = await openSaved();
  const oldTable = await readFile(saved, 'utf8');
  await rm(live);
  await writeFile(live, writeLookupFile(live, 'new table', 'map'));
  await config.close();
  await rm(dirname(live), { recursive: true });
  expect(await readTable(saved)).toBe('new table');
  await expect(readFile(oldTable)).rejects.toThrow('ENOENT');
});

it.each(['idle', 'not reloaded'])('keeps the saved copy while the live file is %s', async (text) => {
  const { config, saved, live } = await openSaved();
  if (text !== 'idle') await createMarker(live, 'pending');
  await rm(live);
  await writeFile(live, text);
  await config.close();
  expect(await readTable(saved)).toBe('old table');
});

it('saves an unchanged configuration again, with the paths of this run', async () => {
  const [stateDir, runDir] = [await createDir({ 'nginx.conf': 'earlier' }), await createDir()];
  const config = new SavedConfig(join(runDir, 'nginx.conf'), stateDir, 'idle', isReloadPending);
  await config.open(
    (text) => text.replace('earlier', 'live'),
    (text) => text.replace('live', 'recorded'),
  );
  await config.close();
  const texts = await Promise.all([runDir, stateDir].map((each) => readFile(join(each, 'nginx.conf'), 'utf8')));
  expect(texts).toEqual(['live', 'recorded']);
});
