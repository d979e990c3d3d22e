import { tmpdir } from 'node:os';
import { expect, it } from 'vitest';
import { checkRemoteFileSystem, identifyRemoteFileSystem } from '../../../../server/storage/disk/file-system.ts';

it('recognizes remote file systems by signed or unsigned type number', () => {
  const ext4 = 0xef53;
  const tmpfs = 0x01021994;
  expect([ext4, tmpfs].map(identifyRemoteFileSystem)).toEqual([undefined, undefined]);
  expect([0x6969, 0x65735546, 0xff534d42, 0xff534d42 | 0].map(identifyRemoteFileSystem)).toEqual([
    'NFS',
    'FUSE',
    'CIFS',
    'CIFS',
  ]);
  expect(checkRemoteFileSystem(tmpdir())).toBeUndefined();
});
