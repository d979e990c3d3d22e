import { describe, it } from 'vitest';
import { startRoster } from '../support/roster.ts';
import { followPage } from './pages.ts';

const UPSTREAMS = `mkdir -p /etc/confd/conf.d /etc/confd/templates
echo '{{range getvs "/services/web/*"}}server {{.}};{{end}}' > /etc/confd/templates/web.tmpl
printf '[template]\\nsrc = "web.tmpl"\\ndest = "web.conf"\\nkeys = ["/services"]\\n' > /etc/confd/conf.d/web.toml
rosterctl put /services/web/a 10.0.0.7:80 > /dev/null`;

describe('the confd migration page', () => {
  it('shows the actual output of its commands', () => followPage('docs/from-confd.md', {}));
});

describe('the renderer manual', () => {
  it('shows the actual output of its commands', async () => {
    const store = await startRoster();
    try {
      await followPage('docs/confd.md', {
        endpoint: store.endpoint,
        // Commands that do not specify a directory default to /etc/confd.
        env: { CONFD_CONFDIR: 'etc/confd' },
        replace: { '10.0.0.1:2379': store.endpoint, '/etc/confd': 'etc/confd' },
        steps: {
          'roster confd --watch --node 10.0.0.1:2379 --confdir': {
            before: UPSTREAMS,
            // Add a key after the renderer exits, so that --noop has a change to show.
            background: {
              'roster confd --watch':
                'grep "server 10.0.0.7:80;" web.conf && finish && rosterctl put /services/web/b 10.0.0.8:80',
            },
            expectedOutput: /^-server 10\.0\.0\.7:80;\n\+server 10\.0\.0\.7:80;server 10\.0\.0\.8:80;$/m,
          },
          'roster confd --watch --publish state': {
            background: { 'roster confd': 'rosterctl get --prefix /_roster/renderers/ | grep \'"state":"ok"\'' },
            expectedOutput: /^\/_roster\/renderers\/[^/]+\/web\.toml\n\{.*"state":"ok".*\}\n$/,
          },
        },
      });
    } finally {
      await store.stop();
    }
  });
});
