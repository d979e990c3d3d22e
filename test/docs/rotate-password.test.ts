import { dirname } from 'node:path';
import { it, onTestFinished } from 'vitest';
import { startEmbedded } from '../support/embedded.ts';
import { requirePeers } from '../support/peers.ts';
import { freePort } from '../support/ports.ts';
import { followPage, formatWaitLoop } from './pages.ts';

/** Neither server runs as root. In this namespace, root's files belong to `nobody`. */
const AS_NOBODY = ['unshare', '--map-user=65534', '--map-group=65534'];

const START_POSTGRES = `export PGHOST=$PWD PGPORT=5432 PGUSER=postgres PGDATABASE=postgres
initdb --no-sync --username postgres --auth-local trust --auth-host scram-sha-256 data > /dev/null
postgres -D data -k "$PWD" -h 127.0.0.1 -F 2> postgres.log &
${formatWaitLoop('pg_isready', 'kill -0 $!')}`;

/** Publishes a change that must fail, and expects the working file to remain. */
const formatRejection = (change: string) => `cp pgbouncer.ini working.ini
if rosterctl config publish /config/pgbouncer/ ${change} -m Mistake --wait >&2; then exit 1; fi
${formatWaitLoop('cmp pgbouncer.ini working.ini')}
rosterctl config rollback /config/pgbouncer/ >&2
${formatWaitLoop(`rosterctl config status /config/pgbouncer/ | grep 'running on 1 of 1'`)}`;

it('rotates a password through pgbouncer without a failed query, also after mistakes', async (context) => {
  const { postgres, pgbouncer } = requirePeers(context, 'postgres', 'pgbouncer', 'openssl');
  const store = await startEmbedded();
  onTestFinished(() => store.stop());
  await followPage('docs/rotate-password.md', {
    endpoint: store.endpoint,
    wrapper: process.getuid?.() === 0 ? AS_NOBODY : [],
    env: { PATH: `${dirname(postgres)}:${process.env.PATH}:${dirname(pgbouncer)}`, LC_ALL: 'C' },
    timeoutMs: 120_000,
    replace: { 5432: String(await freePort()), 6432: String(await freePort()) },
    steps: {
      'psql -q': { before: START_POSTGRES },
      'roster confd --onetime': {
        until: {
          'pgbouncer pgbouncer.ini': 'sh probe.sh pgbouncer.ini',
          'roster confd --watch': `rosterctl config status /config/pgbouncer/ | grep 'running on 1 of 1'`,
        },
      },
      'until [': {
        after: [
          formatWaitLoop('grep shop_a queries.log'),
          formatRejection('user=shop_b password=wrong'),
          formatRejection('pool_mode=transacton'),
        ].join('\n'),
      },
      'touch stop': {
        before: `queries=$(wc -l < queries.log)\n${formatWaitLoop('[ $(wc -l < queries.log) -gt $((queries + 5)) ]')}`,
      },
    },
  });
});
