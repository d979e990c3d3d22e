/** Tests how rosterctl discovers which services its user can read. */
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { stores } from '../../ctl/stores.ts';
import { hasOpenssl, TestCa, TlsDirectory } from '../../server/transport/tls/certificate-authority.ts';
import { startTlsServer } from '../../server/transport/tls/server.ts';
import { TestDeployment } from '../fleet/deployment.ts';

async function addViewer(fixture: TestDeployment, flags: readonly string[] = []): Promise<void> {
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
  for (const line of lines) expect((await fixture.ctl([...flags, ...line.split(' ')])).code, line).toBe(0);
}

describe.each(stores)('on %s', (_name, start) => {
  it('lists each readable service once', async () => {
    const store = await start();
    const fixture = new TestDeployment(store.endpoint);
    onTestFinished(async () => {
      await fixture.close();
      await store.stop();
    });
    await addViewer(fixture);
    const { stdout } = await fixture.ctl('service list', {}, 'ann:pw');
    expect(stdout.match(/^\S+ +1\/1/gm)?.map((row) => row.split(' ')[0])).toEqual(['api', 'web', 'web-admin']);
  });
});

it.skipIf(!hasOpenssl)('takes the username from the client certificate', async () => {
  const testCa = new TestCa('ours');
  const files = new TlsDirectory();
  const [serverLeaf, ann] = [testCa.issue('server'), testCa.issue('ann')];
  const ca = files.write('ca', testCa.cert);
  const server = await startTlsServer(join(files.path, 'data'), [
    '--cert-file',
    files.write('cert', serverLeaf.cert),
    '--key-file',
    files.write('key', serverLeaf.key),
    '--trusted-ca-file',
    ca,
    '--client-cert-auth',
  ]);
  const fixture = new TestDeployment(`https://127.0.0.1:${server.port}`);
  onTestFinished(async () => {
    await fixture.close();
    await server.stop();
    testCa.remove();
    files.remove();
  });
  const flags = ['--cacert', ca, '--cert', files.write('ann-cert', ann.cert), '--key', files.write('ann-key', ann.key)];
  await addViewer(fixture, flags);
  expect((await fixture.ctl([...flags, 'service', 'list'])).stdout).toMatch(/^api .*\nweb /m);
});
