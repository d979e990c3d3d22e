import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { runConvertCommand } from '../../../server/programs/convert.ts';
import { type RunningEtcd, startEtcd } from '../../support/etcd.ts';
import { findPeer } from '../../support/peers.ts';

const binary = process.env.ROSTER_ETCD ?? findPeer('etcd-oldest');

describe.skipIf(binary === undefined)('detecting a running etcd', () => {
  let etcd: RunningEtcd;
  const convert = () => runConvertCommand([etcd.dataDir], () => {});
  const removeFlock = () => vi.stubEnv('PATH', join(etcd.dataDir, 'no-programs'));
  const removeKoffi = () =>
    vi.doMock('koffi', () => {
      throw new Error('not installed');
    });

  beforeEach(async () => {
    etcd = await startEtcd(binary);
  });
  afterEach(async () => {
    vi.unstubAllEnvs();
    vi.doUnmock('koffi');
    await etcd.stop();
  });

  it.each([
    ['the flock program', removeFlock],
    ['koffi', removeKoffi],
  ])('works without %s', async (_, remove) => {
    remove();
    await expect(convert()).rejects.toThrow('etcd is still running on');
    await etcd.kill();
    expect(await convert()).toContain('Start the member with');
  });

  it('fails closed if neither is available', async () => {
    removeFlock();
    removeKoffi();
    await expect(convert()).rejects.toThrow(/^cannot check whether etcd is running on .*: install the flock program/);
    expect(existsSync(join(etcd.dataDir, 'member.etcd'))).toBe(false);
  });
});
