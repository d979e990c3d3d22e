import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { requirePeers } from '../support/peers.ts';
import { freePort } from '../support/ports.ts';
import { startCluster, startRoster } from '../support/roster.ts';
import {
  allocateMemberAddresses,
  formatOtherMemberCommands,
  HEALTH_CHECK_COMMAND,
  INITIAL_CLUSTER,
} from './members.ts';
import { allocateMemberPorts, followPage, formatWaitLoop, replacePlaceholders } from './pages.ts';

const DISCOVERY_FLAGS = '--discovery-token TOKEN --discovery-endpoints http://meet.example.org:2379';

it('keeps a free port that contains a port on the page', () => {
  const replace = { 'a:2379': 'b:23790', 'b:2379': 'b:18500', '8500 ': '10000 ' };
  expect(replacePlaceholders('a:2379 b:2379 c:8500 ', replace)).toBe('b:23790 b:18500 c:10000 ');
});

it('the commands on the operations page start a member and a cluster', async () => {
  const { env } = await allocateMemberPorts();
  await followPage('docs/operations.md', {
    env,
    replace: {
      ...(await allocateMemberAddresses()),
      '127.0.0.1:2379': `127.0.0.1:${await freePort()}`,
      '/var/lib/roster': 'member',
    },
    steps: {
      'roster serve --name a --data-dir /var/lib/roster \\\n  --listen-client-urls': {
        background: { 'roster serve': 'rosterctl --endpoints 127.0.0.1:2379 put a 1' },
      },
      'rosterctl --endpoints 10.0.0.1:2379 doctor': { after: 'finish; rm -r /var/lib/roster' },
      'roster serve --name a --data-dir /var/lib/roster \\\n  --listen-peer-urls': {
        before: formatOtherMemberCommands(INITIAL_CLUSTER),
        background: { 'roster serve': HEALTH_CHECK_COMMAND },
      },
    },
  });
});

it('the commands on the members page add and remove a member', async () => {
  const cluster = await startCluster(3);
  try {
    await followPage('docs/members.md', {
      endpoint: cluster.endpoints[0]!,
      replace: {
        '10.0.0.1:2379': cluster.endpoints[0]!,
        '10.0.0.4': `127.0.0.1 --client-port ${await freePort()} --peer-port ${await freePort()}`,
        '/var/lib/roster': 'member',
      },
      steps: {
        'roster join': {
          background: { 'roster serve': 'rosterctl member list | grep "started, d, .*false"' },
          expectedOutput: /^added d as a learner/,
        },
        'rosterctl doctor': { before: formatWaitLoop('rosterctl endpoint health --cluster') },
        'rosterctl member remove': { after: 'wait $! || true', expectedOutput: /^Member +\w+ removed from cluster/ },
      },
    });
  } finally {
    await cluster.stop();
  }
});

it('the commands in the cluster rules listen on a socket and bootstrap with discovery', async (context) => {
  requirePeers(context, 'etcdctl', 'curl');
  const socketDir = mkdtempSync(join(tmpdir(), 'roster-socket-'));
  const { env } = await allocateMemberPorts();
  const service = await startRoster();
  try {
    await followPage('docs/reference/cluster-rules.md', {
      env,
      replace: {
        ...(await allocateMemberAddresses()),
        '127.0.0.1:2379': `127.0.0.1:${await freePort()}`,
        'meet.example.org:2379': service.endpoint,
        '/run/roster': socketDir,
        '/var/lib/roster': 'member',
      },
      steps: {
        'roster serve --listen-client-urls unix:': {
          // etcdctl rejects a flag if the corresponding environment variable is also set.
          before: 'unset ETCDCTL_ENDPOINTS',
          background: { 'roster serve': 'rosterctl --endpoints 127.0.0.1:2379 put a 1' },
          expectedOutput: /^a\n1\n\{"health":"true"/,
        },
        etcdctl: {
          before: formatOtherMemberCommands(DISCOVERY_FLAGS),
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
