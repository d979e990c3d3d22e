import { it } from 'vitest';
import { requirePeers } from '../support/peers.ts';
import { freePort } from '../support/ports.ts';
import { followPage, formatWaitLoop, readPage } from './pages.ts';

const CTL_FIRST_MEMBER = 'rosterctl --endpoints 10.0.0.1:2379';

it('the commands in etcd-directory.md convert an etcd data directory', async (context) => {
  requirePeers(context, 'etcd-oldest', 'etcdctl');
  const [, settings] = /^```conf\n(.*?)^```$/ms.exec(readPage('docs/etcd-directory.md'))!;
  // Each machine is simulated by a directory, which the shell changes into before running that machine's commands.
  const startMachine = (n: number, members: string) => `mkdir -p machine${n} && cd machine${n}
cat > /etc/default/etcd <<'END'
${settings!
  .replaceAll('10.0.0.1', `10.0.0.${n}`)
  .replace('"db1"', `"db${n}"`)
  .replace(/ETCD_INITIAL_CLUSTER=.*/, `ETCD_INITIAL_CLUSTER="${members}"`)}END
(set -a; . /etc/default/etcd; exec etcd 2> etcd.log) &
etcd${n}=$!
cd ..`;
  const initialCluster = [1, 2, 3].map((n) => `db${n}=http://10.0.0.${n}:2380`).join(',');
  const addresses: Record<string, string> = {};
  for (const n of [1, 2, 3]) {
    for (const port of [2379, 2380]) addresses[`10.0.0.${n}:${port}`] = `127.0.0.1:${await freePort()}`;
  }
  const stop = (n: number) => `kill $etcd${n}; wait $etcd${n} || true`;
  const put = (key: string) =>
    `${formatWaitLoop(`${CTL_FIRST_MEMBER} endpoint health`)}\n${CTL_FIRST_MEMBER} put ${key} blue > /dev/null`;
  await followPage('docs/etcd-directory.md', {
    replace: { '/etc/default/etcd': './etcd.env', '/var/lib/etcd/': './etcd-', ...addresses },
    steps: {
      [`${CTL_FIRST_MEMBER} put`]: {
        before: `unset ETCDCTL_ENDPOINTS
systemctl() { ${stop(1)}; }
${startMachine(1, 'db1=http://10.0.0.1:2380')}
${put('color')}
cd machine1`,
        expectedOutput: 'OK\n',
      },
      'roster convert /var/lib/etcd/default --dry-run': {
        background: { 'roster serve': `${CTL_FIRST_MEMBER} endpoint health` },
        after: `${CTL_FIRST_MEMBER} get color --print-value-only`,
        expectedOutput: /^keys +2 v3, 0 v2\n[\s\S]*^Dry run: .*\nblue\n$/m,
      },
      'rm -r /var/lib/etcd/default/member.etcd': {},
      'roster convert': {
        before: `kill $!; wait $! || true; cd ..; rm -r machine1
${startMachine(1, initialCluster)}
${startMachine(2, initialCluster)}
${startMachine(3, initialCluster)}
${put('shape')}
${stop(1)}; ${stop(2)}; ${stop(3)}
cd machine1
! roster convert /var/lib/etcd/default 2>&1`,
        background: { 'roster serve': `${CTL_FIRST_MEMBER} endpoint health` },
        after: `${CTL_FIRST_MEMBER} get shape --print-value-only`,
        expectedOutput: /member db1, one of 3 members [\s\S]*its last entry is \d+ of term \d+[\s\S]*\nblue\n$/,
      },
      'rosterctl --endpoints 10.0.0.1:2379 member add': { expectedOutput: /ETCD_INITIAL_CLUSTER=/ },
      'mv /var/lib/etcd/default': {
        before: 'cd ../machine2',
        background: { 'roster serve': 'rosterctl --endpoints 10.0.0.2:2379 endpoint health' },
        after: `rosterctl --endpoints 10.0.0.2:2379 get shape --print-value-only
cd ../machine3
${CTL_FIRST_MEMBER} member add db3 --peer-urls http://10.0.0.3:2380 > /dev/null
mv /var/lib/etcd/default /var/lib/etcd/before
roster serve --env-file /etc/default/etcd --initial-cluster-state existing --initial-cluster ${initialCluster} 2> roster.log &
third=$!
${formatWaitLoop('rosterctl --endpoints 10.0.0.3:2379 endpoint health')}
rosterctl --endpoints 10.0.0.3:2379 get shape --print-value-only
kill $third; wait $third || true`,
        expectedOutput: 'blue\nblue\n',
      },
    },
  });
});
