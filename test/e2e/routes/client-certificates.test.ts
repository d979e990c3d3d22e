/** No proxy serves a host that demands a client certificate to a client without one. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import type { ProxyName } from '../../../confd/proxies/proxies.ts';
import { issueCertificate } from '../../../server/transport/tls/issue.ts';
import { requirePeers } from '../../support/peers.ts';
import { Balancer } from './balancer.ts';

const CHALLENGE = '/.well-known/acme-challenge';
const ca = await issueCertificate({ subject: { CN: 'CA' }, usage: 'ca', validityDays: 7 });
const visitor = await issueCertificate({ subject: { CN: 'ann' }, usage: ['clientAuth'], validityDays: 7 }, ca);

async function open(proxy: ProxyName) {
  const balancer = new Balancer(proxy);
  onTestFinished(() => balancer.close());
  await balancer.open();
  const hosts = ['*.tls.localhost'];
  const site = await issueCertificate({ subject: { CN: 'site' }, usage: ['serverAuth'], hosts, validityDays: 7 }, ca);
  await writeFile(join(balancer.certificateDir, 'site.pem'), site.cert + site.key);
  const caFile = join(balancer.directory, 'clients.pem');
  await writeFile(caFile, ca.cert);
  const start = (...flags: string[]) => balancer.start(['--confdir', balancer.confDir, ...flags]);
  return { balancer, caFile, start };
}

it('nginx closes plain HTTP for the hosts whose files demand one', async (context) => {
  requirePeers(context, 'nginx');
  const { balancer, caFile, start } = await open('nginx');
  const demand = `ssl_client_certificate ${caFile};\nssl_verify_client on;`;
  const shared = join(balancer.directory, 'shared.conf');
  await writeFile(shared, demand);
  const files = {
    'own.tls.localhost': demand,
    'nested.tls.localhost': `include ${shared};`,
    'page.tls.localhost': `${demand}\nlocation /page { return 200 '{}'; }`,
    'optional.tls.localhost': demand.replace(' on;', ' optional;'),
    'open.tls.localhost': '# ssl_verify_client on;',
    'bare.localhost': demand,
  };
  for (const [host, text] of Object.entries(files)) await balancer.writeInclude(host, text);
  const hosts = Object.keys(files);
  await balancer.register('web/1', hosts);
  await balancer.register('certbot/1', [`bare.localhost${CHALLENGE}`]);
  await start('--trusted-proxies=127.0.0.1');
  const askAll = (url: string) => Promise.all(hosts.map((host) => balancer.ask(host, url)));
  expect(await askAll('/page')).toEqual([308, 308, 308, 'web', 'web', 403]);
  expect(await askAll(`${CHALLENGE}/token`)).toEqual([308, 308, 308, 'web', 'web', 'certbot']);
  const [host] = hosts as [string];
  expect(await balancer.ask(host, '/', { headers: { 'x-forwarded-proto': 'https' } })).toBe(403);
  expect(await balancer.ask(host, '/', { ca: ca.cert })).toBe(400);
  expect(await balancer.ask(host, '/', { ca: ca.cert, cert: visitor.cert, key: visitor.key })).toBe('web');
  await expect.poll(() => balancer.ctl('route', 'list')).toMatch(/^own\.tls\.localhost .* active/m);

  await balancer.writeInclude('global', demand);
  await balancer.writeInclude('open.tls.localhost', 'ssl_verify_client off;');
  await balancer.register('other/1', ['other.tls.localhost']);
  await start();
  expect([await balancer.ask('other.tls.localhost'), await balancer.ask('open.tls.localhost')]).toEqual([308, 'web']);
});

it.for([
  ['haproxy', 'bind :1 ssl verify required ca-file FILE', 'http-request deny unless { ssl_c_used }'],
  [
    'caddy',
    'tls {\nclient_auth {\nmode require_and_verify\ntrusted_ca_cert_file FILE\n}\n}',
    '@anonymous not vars_regexp {http.request.tls.client.fingerprint} ^[0-9a-f]+$\nrespond @anonymous 403',
  ],
] as const)('%s serves no host whose file demands one', async ([proxy, setting, rule], context) => {
  requirePeers(context, proxy);
  const { balancer, caFile, start } = await open(proxy);
  await balancer.writeInclude('setting.tls.localhost', setting.replace('FILE', caFile));
  await balancer.writeInclude('rule.tls.localhost', rule);
  const hosts = ['setting', 'rule', 'open'].map((name) => `${name}.tls.localhost`);
  await balancer.register('web/1', hosts);
  await start();
  expect(await Promise.all(hosts.map((host) => balancer.ask(host)))).toEqual([503, 403, 'web']);
});
