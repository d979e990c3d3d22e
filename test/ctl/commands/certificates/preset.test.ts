import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { RecordCipher } from '../../../../client/certificates/record-cipher.ts';
import { generateSecret } from '../../../../client/credentials/token-secret.ts';
import { Client } from '../../../../client/etcd/client.ts';
import { CredentialCalls } from '../../../../client/etcd/credentials.ts';
import { addSecretKey, readSecretKeys } from '../../../../client/secrets/key-file.ts';
import { listGrants } from '../../../../model/access/presets.ts';
import { CERTIFICATES_PREFIX } from '../../../../model/certificates/record-keys.ts';
import { replaceValue } from '../../../../model/certificates/register.ts';
import { TRAFFIC_PREFIX } from '../../../../model/traffic/prefix.ts';
import { formatTrafficKey } from '../../../../model/traffic/records.ts';
import { buildReportKeys, buildValidEntry } from '../../../model/fleet/certificate-reports.ts';
import { buildInstanceKeys, type Keys } from '../../../model/fleet/keys.ts';
import { type EmbeddedStore, startEmbedded } from '../../../support/embedded.ts';
import { enableTokens, type TokenCluster } from '../../../support/tokens.ts';
import { createTempDirFactory } from '../../temp-dirs.ts';

const KEY = `${CERTIFICATES_PREFIX}default/limits/`;
const createDir = createTempDirFactory();

let store: EmbeddedStore;
let cluster: TokenCluster;
beforeAll(async () => {
  store = await startEmbedded();
  cluster = await enableTokens(store.endpoint);
});
afterAll(() => store.stop());

const createRunner = async (flags: string) => {
  const env = { ROSTER_TOKEN: await cluster.succeed(`token create ${flags}`) };
  return (line: string) => cluster.ctl(line, { env });
};

it('is the renderer preset plus the certificate and traffic records', () => {
  for (const scope of [{}, { prefix: ['/app/'], service: ['web'] }, { node: ['lb-1'] }]) {
    const added = { prefix: CERTIFICATES_PREFIX, access: 'readwrite' };
    const grants = listGrants('load-balancer', scope).filter(({ prefix }) => !prefix.startsWith(TRAFFIC_PREFIX));
    expect(grants).toEqual([...listGrants('renderer', scope), added]);
  }
});

it('upgrades an existing renderer without widening its scope', async () => {
  const run = await createRunner('lb --preset renderer --service web --prefix /app/');
  expect((await run(`put ${KEY} x`)).code).toBe(1);
  await cluster.succeed('user add lb --preset load-balancer');
  expect((await cluster.asRoot('user add lb --preset load-balancer')).stderr).not.toContain('Warning');
  await cluster.succeed('user revoke-role lb roster:renderer:lb');
  const lines = [`put ${KEY} x`, 'get /app/a', 'get /services/web/a', 'get /services/db/a'];
  lines.push('put /_roster/traffic/web/a x', 'put /_roster/traffic/db/a x');
  expect(await Promise.all(lines.map(async (line) => (await run(line)).code))).toEqual([0, 0, 0, 1, 0, 1]);
});

it('upgrades the enrolled hosts of a join pool', async () => {
  const client = new Client({ endpoints: [store.endpoint], user: 'root', password: 'pw' });
  onTestFinished(() => client.close());
  const calls = new CredentialCalls(client);
  await cluster.succeed('user add pool --no-password --preset renderer');
  const { secret: joinSecret } = await calls.createToken({ name: 'pool', user: 'pool', ttlSeconds: 600, join: {} });
  const secret = generateSecret();
  await calls.enrollHost({ joinSecret, name: 'lb-1/renderer', secret });
  const write = () => cluster.ctl(`put ${KEY} x`, { env: { ROSTER_TOKEN: secret } });
  expect((await write()).stderr).toContain('permission denied');
  await cluster.succeed('user add pool --preset load-balancer');
  expect((await write()).code).toBe(0);
});

it("replaces a renderer's token with one of the preset", async () => {
  await cluster.succeed('token create edge --preset renderer');
  await cluster.succeed('token revoke edge');
  expect((await (await createRunner('edge --preset load-balancer'))(`put ${KEY} x`)).code).toBe(0);
});

it('lets a viewer list certificates, with or without access to the records', async () => {
  const [[key, value]] = Object.entries(buildReportKeys('lb-1', { entries: [buildValidEntry('a.test')] })) as [
    [string, string],
  ];
  await cluster.succeed(`put ${key} ${value}`);
  const run = await createRunner('ann --preset viewer');
  const listing = { code: 0, stdout: expect.stringMatching(/a\.test.* valid/) };
  expect(await run('certificate list')).toEqual({ ...listing, stderr: '' });
  expect((await run(`put ${KEY} x`)).code).toBe(1);
  await cluster.succeed(`role revoke-permission --prefix roster:viewer:ann ${CERTIFICATES_PREFIX}`);
  expect(await run('certificate list')).toEqual({ ...listing, stderr: expect.stringContaining(CERTIFICATES_PREFIX) });
});

it('does not let a viewer with the key file reach the CA', async () => {
  const file = join(await createDir(), 'lb.key');
  await addSecretKey(file, 'k1');
  const version = { id: 'v', rank: 1, pem: '', names: ['a.test'], validFromMs: 0, validToMs: 1 };
  const cipher = new RecordCipher(await readSecretKeys(file), 'viewed');
  const [key, content] = [`${CERTIFICATES_PREFIX}viewed/acme/a.test`, replaceValue(undefined, version)];
  await cluster.succeed(`put ${key} ${cipher.encrypt({ path: 'acme/a.test', content })}`);
  const run = await createRunner('bob --preset viewer');
  const { stderr } = await run(`certificate revoke a.test --group viewed --secret-key-file ${file}`);
  await cluster.succeed(`del ${key}`);
  expect(stderr).toContain('needs readwrite');
});

it('shows a team the certificates of its own hosts, or that they are unknown', async () => {
  const client = new Client({ endpoints: [store.endpoint], user: 'root', password: 'pw' });
  onTestFinished(() => client.close());
  const put = async (keys: Keys) => {
    for (const [key, value] of Object.entries(keys)) await client.put(key, value);
  };
  const publish = (service: string, entry?: object) => {
    const name = `${service}.test`;
    const certificates = entry && {
      group: 'default',
      access: 'granted',
      entries: [buildValidEntry(name, entry)],
      omitted: 0,
    };
    const record = { node: 'lb-1', routes: [{ route: name, state: 'active' }], certificates };
    return put({ [formatTrafficKey(service, 'routes', 'lb')]: JSON.stringify(record) });
  };
  for (const service of ['shop', 'rival']) {
    await put(buildInstanceKeys(service, 'app-1', { routes: [`${service}.test`, `${service}.test/api`] }));
    await publish(service, { expiresMs: 1, detail: 'the CA is down' });
  }
  const run = await createRunner('team --preset viewer --service shop --prefix /config/shop/');
  expect((await run('route list')).stdout).toMatch(/^shop.test .* active; certificate expired$/m);
  expect((await run('certificate list')).stdout).toMatch(/^shop.test .* expired: the CA is down$/m);
  for (const line of ['failing', 'failing shop'])
    expect(await run(line)).toMatchObject({
      code: 1,
      stdout: 'certificate for shop.test of shop\n  expired: the CA is down\n',
    });

  await publish('shop', {});
  expect((await run('route list')).stdout).toMatch(/^shop.test .* active$/m);
  expect(await run('failing')).toMatchObject({ code: 0, stderr: expect.not.stringContaining('certificate') });

  for (const entry of [undefined, { state: 'unconfirmed' }]) {
    await publish('shop', entry);
    expect((await run('route list')).stdout).toMatch(/^shop.test .* active; certificate unknown$/m);
    expect((await run('failing')).stderr).toContain('the certificate state of shop.test is unknown');
  }
});
