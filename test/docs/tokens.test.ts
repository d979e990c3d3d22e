import { it } from 'vitest';
import { freePort } from '../support/ports.ts';
import { followPage, formatWaitLoop } from './pages.ts';

const IS_ENROLLED = "rosterctl token hosts | grep '^host1 '";

/** Starts a member that meets the page's prerequisites, and connects as root. */
const formatSetup = (clientUrl: string, peerUrl: string) => `{
  roster tls ca; roster tls member a=127.0.0.1; roster tls client root
} > /dev/null
ETCD_ROOT_PASSWORD=secret roster serve --name a --data-dir data \\
  --cert-file tls/a/cert.pem --key-file tls/a/key.pem --trusted-ca-file tls/a/ca.pem --client-cert-auth --client-cert-optional \\
  --listen-client-urls ${clientUrl} --advertise-client-urls ${clientUrl} \\
  --listen-peer-urls ${peerUrl} --initial-advertise-peer-urls ${peerUrl} --initial-cluster a=${peerUrl} &
export ETCDCTL_ENDPOINTS=${clientUrl} ETCDCTL_CACERT=tls/ca.pem ETCDCTL_CERT=tls/root/cert.pem ETCDCTL_KEY=tls/root/key.pem
${formatWaitLoop("rosterctl auth status | grep 'Status: true'", 'kill -0 $!')}`;

/** The steps that the page describes in prose. */
const READMIT_SCRIPT = `${formatWaitLoop("grep 'the host credential has been revoked' agent.log")}
kill $agent; wait $agent || true
rm "$(grep 'the host credential has been revoked' agent.log | grep --only-matching 'state/credential-[0-9a-f]*')"
rosterctl token create web-2 --join --user web > web.token
roster registrator --join-file web.token --state-dir state --hostname host1 --no-docker &
agent=$!
${formatWaitLoop(IS_ENROLLED, 'kill -0 $agent')}
kill $agent; wait $agent || true`;

it('the commands on the tokens page create and revoke a token, and enroll, revoke and readmit a host', async () => {
  const setup = formatSetup(`https://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`);
  await followPage('docs/tokens.md', {
    replace: { 'get /config/web/port': 'get /config/web/port 2>&1 || true' },
    steps: {
      'umask 077\nrosterctl token create deploy-web': { before: setup },
      // A reader may start at this section, in a shell with the usual umask.
      'umask 077\nrosterctl token create web': {
        before: 'umask 022',
        after: 'ls -l web.token',
        expectedOutput: /^-rw-------/,
      },
      'rosterctl token list': {
        // A member records a use in the background, and the table omits the column until then.
        before: formatWaitLoop("rosterctl token list | grep 'LAST USED'"),
        expectedOutput: /^NAME +KIND +USER +CREATOR +EXPIRES +LAST USED\ndeploy-web +api +deploy-web +root +in \d+d /,
      },
      'roster registrator': { after: `agent=$!\n${formatWaitLoop(IS_ENROLLED, 'kill -0 $agent')}` },
      // The page runs this command before and after the revocation.
      'rosterctl token hosts': {
        expectedOutput:
          /^HOST +POOL +TOKEN +ENROLLED +LAST USED\nhost1 +web +web +\S+ ago |^No hosts are enrolled.*\nRevoked nodes: host1\n$/,
      },
      'rosterctl node revoke': { after: `if ${IS_ENROLLED}; then exit 1; fi` },
      'rosterctl node forget': { after: READMIT_SCRIPT },
    },
  });
});
