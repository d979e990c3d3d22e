import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { copyInstallation } from '../../packaging/checkout.ts';
import { type RunningEtcd, startEtcd } from '../../support/etcd.ts';
import { findPeer } from '../../support/peers.ts';
import { rosterMain } from '../../support/roster.ts';

const binary = process.env.ROSTER_ETCD ?? findPeer('etcd-oldest');

describe.skipIf(binary === undefined)('detecting a running etcd', () => {
  let etcd: RunningEtcd;
  let projectWithoutKoffi: string;

  function convert({ hasFlock = true, hasKoffi = true }) {
    const main = hasKoffi ? rosterMain : join(projectWithoutKoffi, 'node_modules/rosterd/dist/server/main.js');
    const env = { PATH: hasFlock ? process.env.PATH : join(etcd.dataDir, 'no-programs') };
    return spawnSync(process.execPath, [main, 'convert', etcd.dataDir], { env, encoding: 'utf8' });
  }

  beforeAll(async () => {
    projectWithoutKoffi = await mkdtemp(join(tmpdir(), 'roster-project-'));
    await copyInstallation(projectWithoutKoffi);
    await rm(join(projectWithoutKoffi, 'node_modules/koffi'), { recursive: true });
  });
  afterAll(() => rm(projectWithoutKoffi, { recursive: true, force: true }));
  beforeEach(async () => {
    etcd = await startEtcd(binary);
  });
  afterEach(() => etcd.stop());

  it.each([
    ['the flock program', { hasFlock: false }],
    ['koffi', { hasKoffi: false }],
  ])('works without %s', async (_, host) => {
    expect(convert(host)).toMatchObject({ status: 1, stderr: expect.stringContaining('etcd is still running on') });
    await etcd.kill();
    expect(convert(host)).toMatchObject({ status: 0, stdout: expect.stringContaining('Start the member with') });
  });

  it('fails closed if neither is available', () => {
    expect(convert({ hasFlock: false, hasKoffi: false })).toMatchObject({
      status: 1,
      stderr: expect.stringMatching(/cannot check whether etcd is running on .*: install the flock program/),
    });
    expect(existsSync(join(etcd.dataDir, 'member.etcd'))).toBe(false);
  });
});
