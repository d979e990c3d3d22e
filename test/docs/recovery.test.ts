import { it } from 'vitest';
import {
  allocateMemberAddresses,
  formatOtherMemberCommands,
  HEALTH_CHECK_COMMAND,
  INITIAL_CLUSTER,
} from './members.ts';
import { followPage, formatWaitLoop } from './pages.ts';

/** Starts three members, writes a key, and kills them all. A shell function stands in for the packaged service. */
const LOSE_CLUSTER = `export ETCDCTL_ENDPOINTS=10.0.0.1:2379
cat > /etc/default/roster <<'END'
ETCD_NAME=a
ETCD_DATA_DIR=/var/lib/roster
ETCD_LISTEN_CLIENT_URLS=http://10.0.0.1:2379
ETCD_ADVERTISE_CLIENT_URLS=http://10.0.0.1:2379
ETCD_LISTEN_PEER_URLS=http://10.0.0.1:2380
ETCD_INITIAL_ADVERTISE_PEER_URLS=http://10.0.0.1:2380
END
systemctl() {
  if [ $1 = restart ]; then finish; fi
  roster serve --env-file /etc/default/roster &
  ${formatWaitLoop('rosterctl endpoint health', 'kill -0 $!')}
}
${formatOtherMemberCommands(INITIAL_CLUSTER)}
roster serve --env-file /etc/default/roster ${INITIAL_CLUSTER} &
${formatWaitLoop(HEALTH_CHECK_COMMAND)}
rosterctl put color blue > /dev/null
kill -KILL $(jobs -p); wait`;

it('the commands on the recovery page rebuild a cluster from one survivor', async () => {
  await followPage('docs/recovery.md', {
    replace: {
      ...(await allocateMemberAddresses()),
      '/etc/default/roster': './roster.env',
      '/var/lib/roster': 'member',
    },
    steps: {
      'roster recover': {
        before: LOSE_CLUSTER,
        expectedOutput:
          /^member .*\ndatabase .*\nlog .*\nlast entry \d+ of term \d+\nThe member is ready to start\.\n$/,
      },
      'sed -i': {
        after: 'grep FORCE /etc/default/roster || rosterctl get color --print-value-only',
        expectedOutput: 'blue\n',
      },
    },
  });
});
