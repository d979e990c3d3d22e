import { it } from 'vitest';
import { startRoster } from '../support/roster.ts';
import { allocateMemberPorts, followPage } from './pages.ts';

it('the commands on the security page enable authentication on a new and on a running server, and grant permissions', async () => {
  const { endpoint, env } = await allocateMemberPorts();
  const running = await startRoster();
  const asRoot = `rosterctl --endpoints ${endpoint} --user root:... put a 1`;
  try {
    await followPage('docs/security.md', {
      endpoint: running.endpoint,
      env,
      replace: { '/var/lib/roster': 'member', 'get greeting': 'get greeting 2>&1 || true' },
      steps: {
        'ETCD_ROOT_PASSWORD=': {
          background: { ETCD_ROOT_PASSWORD: asRoot },
          after: `${asRoot}; rosterctl --endpoints ${endpoint} put a 1 2>&1 || true`,
          expectedOutput: /^OK\n.*user name is empty/,
        },
        'rosterctl user add root': {
          answers: { 'rosterctl user add root': { 'Password of root': 'secret', 'again for confirmation': 'secret' } },
          after: 'rosterctl put a 1 2>&1 || true; rosterctl --user root:secret put a 1',
          expectedOutput: /User root created[\s\S]*Authentication Enabled\n.*user name is empty[\s\S]*\nOK\n$/,
        },
        'rosterctl user add alice': {
          answers: {
            'rosterctl user add alice': {
              'Password: ': 'secret',
              'Password of alice': 'hers',
              'again for confirmation': 'hers',
            },
          },
          after: `rosterctl --user root:secret put /config/web/port 8080
rosterctl --user alice:hers get /config/web/port --print-value-only
rosterctl --user alice:hers put /config/web/port 80 2>&1 || true`,
          expectedOutput: /User alice created[\s\S]*\nOK\n8080\n.*permission denied/,
        },
        'rosterctl user get': {
          answers: { 'rosterctl user get': { 'Password: ': 'secret' } },
          expectedOutput: /KV Read:[\s\S]*\(prefix \/config\/web\/\)[\s\S]*KV Write:\s*$/,
        },
      },
    });
  } finally {
    await running.stop();
  }
});
