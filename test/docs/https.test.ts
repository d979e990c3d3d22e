import { writeFile } from 'node:fs/promises';
import { delimiter, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { sleep } from '../../lib/async/wait.ts';
import { HttpsRig, handshake, until } from '../e2e/routes/https-rig.ts';
import { TestCa } from '../server/transport/tls/certificate-authority.ts';
import { requirePeers } from '../support/peers.ts';
import { followPage, formatWaitLoop } from './pages.ts';

it('docs/https.md gets a certificate from a test CA', async (context) => {
  const { haproxy, pebble } = requirePeers(context, 'haproxy', 'pebble');
  const rig = new HttpsRig({ proxy: 'haproxy', program: haproxy });
  onTestFinished(() => rig.close());
  await rig.open(pebble);
  const [balancer] = rig.balancers;
  const { directory, store, httpPort, httpsPort } = balancer;
  const root = join(directory, 'root.pem');
  await writeFile(root, rig.pebble.root);
  await balancer.register('shop/1', ['shop.example.com']);
  await followPage('docs/https.md', {
    endpoint: store.endpoint,
    env: {
      PATH: `${join(directory, 'bin')}${delimiter}${process.env.PATH}`,
      CONFD_STATE_DIR: join(directory, 'state'),
      CONFD_ALLOW_LOOPBACK: 'true',
    },
    replace: {
      '--proxy-http-port 5002 --proxy-https-port 8443': `--proxy-http-port ${httpPort} --proxy-https-port ${httpsPort}`,
      'http://10.0.0.1:2379': store.endpoint,
      'https://localhost:14000/dir': rig.pebble.directory,
      'acme-ca.pem': rig.pebble.caFile,
      'curl ': `curl --noproxy '*' --cacert ${root} --connect-to ::127.0.0.1:${httpsPort} `,
    },
    steps: {
      // HAProxy logs to standard output.
      'roster confd': {
        background: { 'roster confd': "rosterctl certificate list | grep ' valid$'" },
        expectedOutput: /routes~ .* \{shop\.example\.com\} "GET /,
      },
      'rosterctl certificate list': {
        expectedOutput:
          /^HOST +SOURCE +EXPIRES +SERVED BY +STATUS\nshop.example.com +acme +in \d+ days +1 of 1 +valid\n$/,
      },
      'rosterctl certificate account': { expectedOutput: /^CA +ACCOUNT\nhttps:\S+\/dir +https:\S+\n$/ },
      curl: { expectedOutput: /"service":"shop"/ },
    },
  });
});

it('the guides import a certificate, rotate the key file and replace it, without a failed handshake', async (context) => {
  const rig = new HttpsRig({ proxy: 'haproxy', program: requirePeers(context, 'haproxy', 'openssl').haproxy });
  const ca = new TestCa('vendor');
  const stop = new AbortController();
  onTestFinished(async () => {
    stop.abort();
    ca.remove();
    await rig.close();
  });
  await rig.open();
  const [first] = rig.balancers;
  const { cert, key } = ca.issue('site', { altNames: 'DNS:*.corp.example' });
  for (const [name, text] of Object.entries({ 'wildcard.crt': cert, 'wildcard.key': key, 'ca-bundle.crt': ca.cert }))
    await writeFile(join(first.directory, name), text);
  await first.register('wiki/1', ['wiki.corp.example']);
  await rig.start();

  const shake = () => Promise.all(rig.balancers.map((each) => handshake(each, 'wiki.corp.example', ca.cert)));
  const failures = until(shake).then(async () => {
    const errors: unknown[] = [];
    for (; !stop.signal.aborted; await sleep(100, stop.signal)) await shake().catch((error) => errors.push(error));
    return errors;
  });
  const distribute = (file: string) => `cp ${file} ${rig.keyFile}.new && mv ${rig.keyFile}.new ${rig.keyFile}`;
  const isServed = `rosterctl certificate list | grep 'imported.*2 of 2 *valid' && rosterctl failing`;
  const isStoredWith = (name: string) => `rosterctl get --prefix /_roster/certificates/ | grep '"key":"${name}"'`;
  await followPage('docs/import-certificates.md', {
    endpoint: first.store.endpoint,
    steps: {
      'rosterctl certificate import': {
        before: `cp ${first.directory}/*.crt ${first.directory}/wildcard.key ${rig.keyFile} .`,
        after: formatWaitLoop(isServed),
        expectedOutput: /^Imported \*\.corp\.example/,
      },
      'rosterctl certificate list': {
        expectedOutput: /^HOST +SOURCE +EXPIRES +SERVED BY +STATUS\n\*.corp.example +imported .* 2 of 2 +valid\n$/,
      },
    },
  });
  await followPage('docs/certificate-keys.md', {
    endpoint: first.store.endpoint,
    replace: {
      '# Copy lb.key to the load balancers.': distribute('lb.key'),
      '# Copy new.key to the load balancers, over their key file.': [
        distribute('new.key'),
        formatWaitLoop('[ "$(rosterctl failing | grep -c "cannot read")" = 2 ]'),
      ].join('\n'),
    },
    steps: {
      'rosterctl config encrypt --secret-key-file lb.key --new-key k2': {
        before: `cp ${rig.keyFile} lb.key`,
        after: [distribute('lb.key'), formatWaitLoop(`${isStoredWith('k2')} && ${isServed}`)].join('\n'),
        expectedOutput: /Re-encrypted 1 record of group default with key k2/,
      },
      'rosterctl config encrypt --secret-key-file new.key': {
        after: formatWaitLoop(`${isStoredWith('k3')} && ${isServed}`),
        expectedOutput: /Removed 1 unreadable record/,
      },
    },
  });
  stop.abort();
  expect(await failures).toEqual([]);
});
