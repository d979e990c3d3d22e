import { expect, it, onTestFinished } from 'vitest';
import { startEtcd } from '../../../support/etcd.ts';
import { requirePeers } from '../../../support/peers.ts';
import { rosterctl } from '../../run-ctl.ts';
import { createTempDirFactory } from '../../temp-dirs.ts';

const createTempDir = createTempDirFactory();

it('explains why a password cannot be saved for etcd, and names an alternative that works', async (context) => {
  const store = await startEtcd(requirePeers(context, 'etcd').etcd);
  onTestFinished(() => store.stop());
  const home = { HOME: await createTempDir(), ETCDCTL_ENDPOINTS: store.endpoint };
  const ctl = (line: string, env = {}) => rosterctl(line.split(' '), { env: { ...home, ...env } });
  for (const line of ['user add root:pw', 'user grant-role root root', 'auth enable'])
    expect(await ctl(line)).toMatchObject({ code: 0 });

  const { code, stderr } = await ctl(`login ${store.endpoint} --user root:pw`);
  expect(code).toBe(1);
  expect(stderr).toMatch(/never saves a password.*\nhint: set ETCDCTL_USER and ETCDCTL_PASSWORD/);
  expect(await ctl('put a 1', { ETCDCTL_USER: 'root', ETCDCTL_PASSWORD: 'pw' })).toMatchObject({ code: 0 });
});
