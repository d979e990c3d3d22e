import { it } from 'vitest';
import { requirePeers } from '../support/peers.ts';
import { freePort } from '../support/ports.ts';
import { followPage, formatWaitLoop, parseCommandBlocks, readPage } from './pages.ts';

const CTL_PRIMARY = 'rosterctl --endpoints 10.0.0.1:2379';
const CTL_SECONDARY = 'rosterctl --endpoints 10.0.0.1:4379';
const MIGRATE = 'rosterctl migrate --from 10.0.0.1:2379 --to 10.0.0.1:4379';

it('the commands on the migration page move all data from etcd to Roster and back', async (context) => {
  requirePeers(context, 'etcd-oldest', 'etcdctl');
  const page = readPage('docs/migration.md');
  const [, settings] = /^```conf\n(.*?)^```$/ms.exec(page)!;
  const serveSecondary = parseCommandBlocks(page)
    .find(({ commands }) => commands.startsWith('roster serve'))!
    .commands.trimEnd();
  const startEtcd = (
    dataDir: string,
  ) => `(set -a; . /etc/default/etcd; ETCD_DATA_DIR=${dataDir}; exec etcd 2> etcd.log) &
etcd=$!
${formatWaitLoop(`${CTL_PRIMARY} endpoint health`)}`;
  const start = `unset ETCDCTL_ENDPOINTS
cat > /etc/default/etcd <<'END'
${settings}END
systemctl() { [ "$*" = 'disable --now etcd' ] && kill $etcd && { wait $etcd || true; }; }
stop_others() {
  for job in $(jobs -p); do [ $job = "$etcd" ] || { kill $job 2> /dev/null && wait $job || true; }; done
}
${startEtcd('/var/lib/etcd/default')}
{ ${CTL_PRIMARY} put color green; ${CTL_PRIMARY} user add root:secret; ${CTL_PRIMARY} user grant-role root root; } > /dev/null`;
  const cutOver = `kill $!; wait $! || true
${MIGRATE}
${CTL_SECONDARY} get color --print-value-only; stop_others`;
  await followPage('docs/migration.md', {
    replace: {
      '/etc/default/etcd': './etcd.env',
      '/var/lib/etcd/': 'etcd-',
      '/var/lib/roster': 'member',
      '10.0.0.1:2379': `127.0.0.1:${await freePort()}`,
      '10.0.0.1:2380': `127.0.0.1:${await freePort()}`,
      '10.0.0.1:4379': `127.0.0.1:${await freePort()}`,
      '10.0.0.1:4380': `127.0.0.1:${await freePort()}`,
    },
    steps: {
      'roster config check': { before: start, expectedOutput: /^--name +db1 +ETCD_NAME/ },
      'roster serve --env-file /etc/default/etcd --data-dir /var/lib/roster \\': {
        background: { 'roster serve': `${CTL_SECONDARY} endpoint health` },
      },
      'rosterctl migrate --from 10.0.0.1:2379 --to 10.0.0.1:4379\n': {
        after: `${CTL_SECONDARY} get color --print-value-only`,
        expectedOutput: /\nCopied 1 user and \d roles?\.\nEQUAL: [\s\S]*\ngreen\n$/,
      },
      'rosterctl --endpoints 10.0.0.1:2379 snapshot save etcd.db\nroster snapshot restore': {
        before: 'stop_others; rm -r /var/lib/roster',
        after: `${CTL_PRIMARY} put color blue; ${serveSecondary} &
${formatWaitLoop(`${CTL_SECONDARY} endpoint health`)}
${MIGRATE} --follow --overwrite &
${formatWaitLoop('grep EQUAL $out', 'kill -0 $!')}
${cutOver}`,
        expectedOutput: /\nMigration complete\.[\s\S]*\nblue\n$/,
      },
      [`${MIGRATE} --follow`]: {
        before: `rm -r /var/lib/roster; ${serveSecondary} &\n${formatWaitLoop(`${CTL_SECONDARY} endpoint health`)}`,
        background: {
          'rosterctl migrate': `grep EQUAL $out && ${CTL_PRIMARY} put color red && ${CTL_SECONDARY} get color | grep red`,
        },
        after: cutOver,
        expectedOutput: /EQUAL[\s\S]*\nMigration complete\.[\s\S]*\nred\n$/,
      },
      'systemctl disable --now etcd': {
        background: { 'roster serve': `${CTL_PRIMARY} endpoint health` },
        after: `${CTL_PRIMARY} get color --print-value-only`,
        expectedOutput: 'red\n',
      },
      'etcd --name db1': {
        background: { 'etcd --name': `${CTL_SECONDARY} endpoint health` },
        after: `${CTL_SECONDARY} get color --print-value-only`,
        expectedOutput: /\nMigration complete\.[\s\S]*\nred\n$/,
      },
      'rosterctl --endpoints 10.0.0.1:4379 user passwd': {
        answers: {
          'rosterctl --endpoints 10.0.0.1:4379 user passwd': {
            'Password of root': 'new',
            'again for confirmation': 'new',
          },
        },
        after: `${CTL_SECONDARY} --user root:new get color --print-value-only`,
        expectedOutput: /Authentication Enabled\nred\n$/,
      },
      'rosterctl --endpoints 10.0.0.1:2379 snapshot save roster.db': {
        before: 'kill $!; wait $! || true; rm -r /var/lib/etcd/new',
        after: `etcd=; stop_others; ${startEtcd('/var/lib/etcd/new')}; ${CTL_PRIMARY} get color --print-value-only`,
        expectedOutput: /\nred\n$/,
      },
      'rosterctl --endpoints 10.0.0.1:2379 snapshot save etcd.db\nroster snapshot status': {
        before: 'rm -r /var/lib/roster',
        background: { 'roster serve': `${CTL_PRIMARY} endpoint health` },
        after: `${CTL_PRIMARY} get color --print-value-only`,
        expectedOutput: /\nred\n$/,
      },
    },
  });
});
