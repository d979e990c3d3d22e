import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'vitest';
import { requirePeers } from '../support/peers.ts';
import { freePort } from '../support/ports.ts';
import { startRoster } from '../support/roster.ts';
import {
  allocateMemberAddresses,
  formatOtherMemberCommands,
  HEALTH_CHECK_COMMAND,
  INITIAL_CLUSTER,
} from './members.ts';
import { allocateMemberPorts, followPage } from './pages.ts';

const DISCOVERY_FLAGS = '--discovery-token TOKEN --discovery-endpoints http://meet.example.org:2379';

it('the commands on the operations page start a member, a cluster, a learner, and a discovery-bootstrapped cluster', async (context) => {
  requirePeers(context, 'etcdctl', 'curl');
  const socketDir = mkdtempSync(join(tmpdir(), 'roster-socket-'));
  const { env } = await allocateMemberPorts();
  const service = await startRoster();
  try {
    await followPage('docs/operations.md', {
      env,
      replace: {
        ...(await allocateMemberAddresses()),
        '10.0.0.4': `127.0.0.1 --client-port ${await freePort()} --peer-port ${await freePort()}`,
        '127.0.0.1:2379': `127.0.0.1:${await freePort()}`,
        'meet.example.org:2379': service.endpoint,
        '/run/roster': socketDir,
        '/var/lib/roster': 'member',
      },
      steps: {
        'roster serve --name a --data-dir /var/lib/roster \\\n  --listen-client-urls': {
          background: { 'roster serve': 'rosterctl --endpoints 127.0.0.1:2379 put a 1' },
          after: 'rosterctl --endpoints 10.0.0.1:2379 get a; finish; rm -r /var/lib/roster',
          expectedOutput: 'a\n1\n',
        },
        'roster serve --name a --data-dir /var/lib/roster \\\n  --listen-peer-urls': {
          before: formatOtherMemberCommands(INITIAL_CLUSTER),
          background: { 'roster serve': HEALTH_CHECK_COMMAND },
        },
        'roster serve --listen-client-urls unix:': {
          before: 'unset ETCDCTL_ENDPOINTS',
          background: { 'roster serve': 'rosterctl --endpoints 127.0.0.1:2379 put a 1' },
          expectedOutput: /^a\n1\n\{"health":"true"/,
        },
        'roster join': {
          // Environment variables would override the config file.
          before: `export ETCDCTL_ENDPOINTS=10.0.0.1:2379; export -n ${Object.keys(env).join(' ')}; mkdir d; cd d`,
          background: { 'roster serve': 'rosterctl member list | grep "started, d, .*false"' },
          after: `export ${Object.keys(env).join(' ')}; cd ..; finish`,
          expectedOutput: /^added d as a learner/,
        },
        etcdctl: {
          // etcdctl rejects a flag if the corresponding environment variable is also set.
          before: `unset ETCDCTL_ENDPOINTS; rm -r /var/lib/roster member-*\n${formatOtherMemberCommands(DISCOVERY_FLAGS)}`,
          background: { 'roster serve': HEALTH_CHECK_COMMAND },
          expectedOutput: 'OK\n',
        },
      },
    });
  } finally {
    await service.stop();
    rmSync(socketDir, { recursive: true });
  }
});
