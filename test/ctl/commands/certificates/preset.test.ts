import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { generateSecret } from '../../../../client/credentials/token-secret.ts';
import { Client } from '../../../../client/etcd/client.ts';
import { CredentialCalls } from '../../../../client/etcd/credentials.ts';
import { listGrants } from '../../../../model/access/presets.ts';
import { CERTIFICATES_PREFIX } from '../../../../model/certificates/record-keys.ts';
import { TRAFFIC_PREFIX } from '../../../../model/traffic/prefix.ts';
import { buildReportKeys, buildValidEntry } from '../../../model/fleet/certificate-reports.ts';
import { type EmbeddedStore, startEmbedded } from '../../../support/embedded.ts';
import { enableTokens, type TokenCluster } from '../../../support/tokens.ts';

const KEY = `${CERTIFICATES_PREFIX}default/limits/`;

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
