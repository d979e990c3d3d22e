import { readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { DiskReserve, RESERVE_BYTES, RUN_DIR_RESERVE_BYTES } from '../../../confd/proxies/disk-reserve.ts';
import { replaceFile } from '../../../lib/files/replace-file.ts';
import { createTempDirFactory } from '../../ctl/temp-dirs.ts';
import { requireNamespaces, SmallDisk } from '../../support/namespaces.ts';

const createDir = createTempDirFactory();

it('makes room for each change on a disk that keeps filling, and refills the reserve afterward', async (context) => {
  requireNamespaces(context, 'mount');
  const disk = await SmallDisk.mount(await createDir(), 32);
  onTestFinished(() => disk.close());
  const dest = join(disk.path, 'haproxy.cfg');
  const reserve = new DiskReserve(disk.path, dest);
  const measure = (): number => statSync(join(disk.path, 'reserve')).size;
  reserve.makeRoom(dest, 'first');
  writeFileSync(dest, 'first');
  disk.fill('filler');
  reserve.makeRoom(dest, 'first');
  expect(measure()).toBe(RESERVE_BYTES);
  for (let change = 0; change < 20; change++) {
    disk.fill(`log${change}`);
    reserve.makeRoom(dest, `change ${change}`);
    await replaceFile(dest, `change ${change}`);
  }
  expect(readFileSync(dest, 'utf8')).toBe('change 19');
  rmSync(join(disk.path, 'filler'));
  reserve.makeRoom(dest, 'last');
  expect(measure()).toBe(RESERVE_BYTES);
});

it("sizes a run directory's reserve by the configuration, and uses it once the file system is full", async (context) => {
  requireNamespaces(context, 'mount');
  const disk = await SmallDisk.mount(await createDir(), 64);
  onTestFinished(() => disk.close());
  const dest = join(disk.path, 'nginx.conf');
  const reserve = DiskReserve.inRunDir(dest);
  const sizes = [1, 2 ** 20, 3 * 2 ** 20].map((bytes) => {
    reserve.makeRoom(dest, Buffer.alloc(bytes));
    return statSync(join(disk.path, 'reserve')).size;
  });
  expect(sizes).toEqual([RUN_DIR_RESERVE_BYTES, 4 * 2 ** 20, RESERVE_BYTES]);
  disk.fill('filler');
  const text = 'a'.repeat(3 * 2 ** 20);
  reserve.makeRoom(dest, text);
  await replaceFile(dest, text);
  expect(statSync(dest).size).toBe(text.length);
});
