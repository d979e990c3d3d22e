import { it } from 'vitest';
import { requirePeers } from '../support/peers.ts';
import { freePort } from '../support/ports.ts';
import { followPage, formatWaitLoop } from './pages.ts';

const RENDER_SCRIPT = `mkdir conf.d templates
rosterctl put /a 1 > /dev/null
echo 'a={{getv "/a"}}' > templates/a.tmpl
printf '[template]\\nsrc = "a.tmpl"\\ndest = "a"\\nkeys = ["/a"]\\n' > conf.d/a.toml
roster confd --onetime --stdout --confdir .`;

const PEER_PORT_CHECK_SCRIPT = `for name in a/peer- root/ a/; do
  curl -sf -o /dev/null --cacert tls/peer-ca.pem --cert tls/"$name"cert.pem --key tls/"$name"key.pem https://127.0.0.1:2380/members && echo "$name accepted" || echo "$name rejected"
done`;

const READ_AS_ALICE = 'ETCDCTL_CERT=tls/alice/cert.pem ETCDCTL_KEY=tls/alice/key.pem rosterctl get greeting';

it('the commands on the TLS page set up a member that accepts only its own clients', async (context) => {
  requirePeers(context, 'curl');
  await followPage('docs/tls.md', {
    replace: { '127.0.0.1:2379': `127.0.0.1:${await freePort()}`, '127.0.0.1:2380': `127.0.0.1:${await freePort()}` },
    steps: {
      'roster tls ca': { expectedOutput: /^wrote tls\/root, valid until/m },
      'export ETCDCTL_ENDPOINTS': {
        after: PEER_PORT_CHECK_SCRIPT,
        expectedOutput: 'OK\nhello\na/peer- accepted\nroot/ rejected\na/ rejected\n',
      },
      // The renderer uses the environment variables exported by the previous block.
      'ETCDCTL_CERT= ETCDCTL_KEY= ': {
        after: RENDER_SCRIPT,
        expectedOutput: 'the server requires a client certificate\na=1\n',
      },
      'roster tls renew': { expectedOutput: /^wrote tls\/a, valid until.*\nwrote tls\/root, valid until/ },
      'roster tls revoke': {
        before: `roster tls client alice > /dev/null; ${READ_AS_ALICE}`,
        after: formatWaitLoop(`! ${READ_AS_ALICE}`),
        expectedOutput: /^greeting\nhello\nrevoked every certificate issued to alice/,
      },
    },
  });
});
