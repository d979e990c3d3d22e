import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, it } from 'vitest';
import { buildCloneScript } from '../packaging/checkout.ts';
import { requireNamespaces } from '../support/namespaces.ts';
import { NPM_OFFLINE_ENV, requireDownload } from '../support/offline.ts';
import { requirePeers } from '../support/peers.ts';
import { freePort } from '../support/ports.ts';
import { allocateMemberPorts, followPage, formatWaitLoop, readExampleApplication } from './pages.ts';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
/** Compilation takes several times longer next to other tests. */
const TIMEOUT_MS = 1_200_000;
/** Extra time for the test, so that the page times out first and the error shows how far it got. */
const TIMEOUT_MARGIN_MS = 30_000;

let prefix = '';
beforeEach(() => {
  prefix = mkdtempSync(join(tmpdir(), 'roster-prefix-'));
});
afterEach(() => rmSync(prefix, { recursive: true, force: true }));

/** Returns an environment that installs global npm packages into the test's temporary directory. */
const buildNpmEnv = () => ({
  PATH: `${prefix}/bin:${process.env.PATH}`,
  npm_config_prefix: prefix,
  ...NPM_OFFLINE_ENV,
});

it('every command on the install page works', { timeout: TIMEOUT_MS + TIMEOUT_MARGIN_MS }, async (context) => {
  requireDownload(context, 'npm');
  // The page fetches the repository four times, and its history would take half a minute to pack.
  const origin = join(prefix, 'roster.git');
  execFileSync('git', ['clone', '--quiet', '--bare', '--depth', '1', `file://${ROOT}`, origin]);
  await followPage('docs/install.md', {
    env: {
      ...buildNpmEnv(),
      // Redirect the page's Git URL to this repository.
      GIT_CONFIG_COUNT: '1',
      GIT_CONFIG_KEY_0: `url.file://${origin}.insteadOf`,
      GIT_CONFIG_VALUE_0: 'https://git.example.org/roster.git',
    },
    skipInstall: true,
    timeoutMs: TIMEOUT_MS,
    // Copy an up-to-date `dist` into the clone. The installation from Git still compiles the package.
    replace: { 'cd roster\nnpm ci': `cd roster\ncp -r ${ROOT}dist .\nnpm ci` },
    steps: {
      'git clone': { expectedOutput: /^rosterd-\d+\.\d+\.\d+\.tgz$/m },
      'npm install --global': { expectedOutput: /^roster \d[\s\S]*^rosterctl /m },
      'mkdir shop': { expectedOutput: /^roster \d/m },
      'mkdir from-git': { expectedOutput: /^roster \d/m },
    },
  });
});

it('every command in the README works in a fresh clone', {
  timeout: TIMEOUT_MS + TIMEOUT_MARGIN_MS,
}, async (context) => {
  requireNamespaces(context, 'net');
  requireDownload(context, 'npm');
  requirePeers(context, 'nginx', 'curl', 'openssl');
  const { endpoint, env } = await allocateMemberPorts();
  const [port, httpsPort] = [await freePort(), await freePort()];
  await followPage('README.md', {
    endpoint,
    env: { ...buildNpmEnv(), ...env },
    skipInstall: true,
    timeoutMs: TIMEOUT_MS,
    replace: {
      // The demo uses port 2379, so run it in its own network namespace. Only npm receives the termination signal.
      '\nnpm start': "\nTMPDIR=$PWD timeout --foreground 10m unshare --net sh -c 'ip link set lo up; exec npm start'",
      'port 8443': `port ${httpsPort}`,
      'localhost:8443': `localhost:${httpsPort}`,
      // The test's namespace has only loopback addresses.
      '--proxy-http-port 8080': `--proxy-http-port ${port} --allow-loopback --state-dir state`,
      'exec --name web': 'exec --ip 127.0.0.1 --name web',
      'localhost:8080': `localhost:${port} --noproxy '*'`,
    },
    steps: {
      'npm ci\nnpm start': {
        // Copy an up-to-date `dist` to avoid recompiling.
        before: `${buildCloneScript('clone')}; cd clone; cp -r ${ROOT}dist .`,
        background: { 'npm start': "grep '# web-1' $out" },
        after: `finish; ${formatWaitLoop('! kill -0 -- -$!')}; ls -d roster-dev-* 2> /dev/null || echo nothing left`,
        expectedOutput: /server 127\.0\.0\.1:\d+ .*; # web-1[\s\S]*\nnothing left\n$/,
      },
      'npm pack': {
        after: `cd ..; echo commands: $(ls ${prefix}/bin); ls ${prefix}/share/man/man1; ${prefix}/bin/roster version`,
        expectedOutput: /^commands: roster rosterctl$[\s\S]*^roster-serve\.1$[\s\S]*^roster \d/m,
      },
      'roster serve': {
        before: `cat > server.mjs <<'END'
${readExampleApplication()}
// Ends with its parent, which the end of the page kills.
const parent = process.ppid;
setInterval(() => process.ppid === parent || process.exit(), 500);
END`,
        background: {
          'roster serve': 'rosterctl endpoint health',
          'roster registrator exec': 'rosterctl route list | grep active',
          'roster confd': 'rosterctl get --prefix /_roster/renderers/ | grep .',
        },
      },
      'roster confd': {
        before: `renderer=$(jobs -p %?confd); kill $renderer; wait $renderer; mkdir certs
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=web.localhost \\
  -addext subjectAltName=DNS:web.localhost -keyout certs/web.key -out certs/web.crt`,
        background: {
          'roster confd': "curl --silent --noproxy '*' --cacert certs/web.crt https://web.localhost:8443 | grep hello",
        },
        after: 'finish',
      },
    },
  });
});
