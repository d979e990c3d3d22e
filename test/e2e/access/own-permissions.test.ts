/** Tests how rosterctl discovers which services its user can read. */
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { stores } from '../../ctl/stores.ts';
import { Authority, hasOpenssl, TlsFolder } from '../../server/transport/tls/authority.ts';
import { startTlsServer } from '../../server/transport/tls/server.ts';
import { Site } from '../fleet/site.ts';

async function addViewer(site: Site, flags: readonly string[] = []): Promise<void> {
  const grants = ['read /services/api/', 'read /services/web', 'readwrite /services/web/', 'write /services/db/'];
  const lines = [
    ...['api', 'db', 'pay', 'web', 'web-admin'].map((service) => `put /services/${service}/a 10.0.0.7:80`),
    'user add ann:pw',
    'role add team',
    'user grant-role ann team',
    ...grants.map((grant) => `role grant-permission --prefix team ${grant}`),
    'user add root:pw',
    'auth enable',
  ];
  for (const line of lines) expect((await site.ctl([...flags, ...line.split(' ')])).code, line).toBe(0);
}

describe.each(stores)('on %s', (_name, start) => {
  it('lists each readable service once', async () => {
    const store = await start();
    const site = new Site(store.endpoint);
    onTestFinished(async () => {
      await site.close();
      await store.stop();
    });
    await addViewer(site);
    const { stdout } = await site.ctl('service list', {}, 'ann:pw');
    expect(stdout.match(/^\S+ +1\/1/gm)?.map((row) => row.split(' ')[0])).toEqual(['api', 'web', 'web-admin']);
  });
});

it.skipIf(!hasOpenssl)('takes the username from the client certificate', async () => {
  const authority = new Authority('ours');
  const files = new TlsFolder();
  const [own, ann] = [authority.issue('server'), authority.issue('ann')];
  const ca = files.write('ca', authority.cert);
  const server = await startTlsServer(join(files.path, 'data'), [
    '--cert-file',
    files.write('cert', own.cert),
    '--key-file',
    files.write('key', own.key),
    '--trusted-ca-file',
    ca,
    '--client-cert-auth',
  ]);
  const site = new Site(`https://127.0.0.1:${server.port}`);
  onTestFinished(async () => {
    await site.close();
    await server.stop();
    authority.remove();
    files.remove();
  });
  const flags = ['--cacert', ca, '--cert', files.write('ann-cert', ann.cert), '--key', files.write('ann-key', ann.key)];
  await addViewer(site, flags);
  expect((await site.ctl([...flags, 'service', 'list'])).stdout).toMatch(/^api .*\nweb /m);
});
