import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { connect } from '../../client/app/roster-client.ts';
import { requirePeers } from '../support/peers.ts';
import { startCluster } from '../support/roster.ts';

it('every member rejects an invalid value from etcdctl', async (context) => {
  const { etcdctl } = requirePeers(context, 'etcdctl');
  const cluster = await startCluster(3);
  const client = connect(cluster.endpoints);
  const put = (endpoint: string, value: string) => {
    const args = ['--endpoints', endpoint, '--command-timeout', '60s', 'put', '/web/port', value];
    const { stdout, stderr } = spawnSync(etcdctl, args, { encoding: 'utf8', env: { ETCDCTL_API: '3' } });
    return stdout + stderr;
  };
  try {
    const schema = '{"properties": {"port": {"type": "integer"}}}';
    await expect.poll(() => client.put('/_roster/schemas//web/', schema)).toBeDefined();
    for (const { endpoint } of cluster.members) {
      await expect.poll(() => put(endpoint, '80')).toBe('OK\n');
      expect(put(endpoint, 'http')).toContain('etcdserver: /web/port: expected an integer (schema of /web/)\n');
    }
  } finally {
    client.close();
    await cluster.stop();
  }
});
