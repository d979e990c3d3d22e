import { it } from 'vitest';
import { startRoster } from '../support/roster.ts';
import { allocateMemberPorts, followPage } from './pages.ts';

it('the commands on the security page start a server with a root password and enable authentication on a running server', async () => {
  const { endpoint, env } = await allocateMemberPorts();
  const running = await startRoster();
  const asRoot = `rosterctl --endpoints ${endpoint} --user root:... put a 1`;
  try {
    await followPage('docs/security.md', {
      endpoint: running.endpoint,
      env,
      replace: { '/var/lib/roster': 'member' },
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
      },
    });
  } finally {
    await running.stop();
  }
});
