import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { generateSecret } from '../../../../client/credentials/token-secret.ts';
import { Client } from '../../../../client/etcd/client.ts';
import { CredentialCalls } from '../../../../client/etcd/credentials.ts';
import { rpcs } from '../../../../core/rpc/table.ts';
import { LISTED_USERS_MAX } from '../../../../ctl/commands/diagnose/traffic-checks.ts';
import { TRAFFIC_PREFIX } from '../../../../model/traffic/prefix.ts';
import { formatTrafficKey } from '../../../../model/traffic/records.ts';
import { buildReportKeys } from '../../../model/fleet/certificate-reports.ts';
import { type EmbeddedStore, startEmbedded } from '../../../support/embedded.ts';
import { enableTokens } from '../../../support/tokens.ts';

let store: EmbeddedStore;
let client: Client;
let runAs: (token: string, line: string) => Promise<{ code: number; stdout: string; stderr: string }>;
let rootToken: string;

beforeAll(async () => {
  store = await startEmbedded();
  const cluster = await enableTokens(store.endpoint);
  rootToken = await cluster.succeed('token create admin --user root');
  runAs = (token, line) => cluster.ctl(line, { env: { ROSTER_TOKEN: token } });
  client = new Client({ endpoints: [store.endpoint], user: 'root', password: 'pw' });
});
afterAll(async () => {
  client?.close();
  await store?.stop();
});

async function succeed(line: string): Promise<string> {
  const { code, stdout, stderr } = await runAs(rootToken, line);
  expect([code, stderr]).toEqual([0, expect.not.stringContaining('Warning')]);
  return stdout.trim();
}

async function diagnose(token = rootToken): Promise<string[]> {
  const { stdout } = await runAs(token, 'doctor');
  return stdout.split('\n').filter((line) => /failing requests|_roster\/traffic/.test(line));
}

async function put(key: string, record: object): Promise<void> {
  await succeed(`put ${key} ${JSON.stringify(record)}`);
  onTestFinished(async () => {
    await succeed(`del ${key}`);
  });
}

/** `lb-1` has applied the instances of `shop`. */
async function addLoadBalancer(): Promise<void> {
  const [key, text] = Object.entries(buildReportKeys('lb-1', {}))[0]!;
  await put(key, { ...JSON.parse(text), services: { shop: {} } });
}

/** Creates a user whose stored role lacks the permissions on failing requests. */
async function addOutdatedUser(name: string, flags = ''): Promise<void> {
  await succeed(`user add ${name} --no-password --preset agent ${flags}`.trim());
  await succeed(`user add ${name} --preset application --prefix /config/ --service shop`);
  onTestFinished(async () => {
    await succeed(`user delete ${name}`);
  });
  const role = `roster:agent:${name}`;
  for (const { key, range_end } of (await client.call(rpcs.roleGet, { role })).perm) {
    if (key.startsWith(TRAFFIC_PREFIX)) await client.call(rpcs.roleRevokePermission, { role, key, range_end });
  }
}

async function enrollHost(pool: string, name: string): Promise<string> {
  const calls = new CredentialCalls(client);
  const { secret: joinSecret } = await calls.createToken({ name: pool, user: pool, ttlSeconds: 600, join: {} });
  const secret = generateSecret();
  await calls.enrollHost({ joinSecret, name, secret });
  return secret;
}

it.for(['user', 'pool'])('tells how to let the %s of a load balancer publish', async (kind) => {
  const user = `lb-${kind}`;
  await succeed(`user add ${user} --no-password --preset renderer`);
  const token =
    kind === 'pool' ? await enrollHost(user, 'lb-1/renderer') : await succeed(`token create ${user} --user ${user}`);
  await addLoadBalancer();
  // There is nothing to publish without routes.
  expect(await diagnose()).toEqual([]);
  await put('/catalog/shop/a', { ip: '10.0.0.7', port: 80, routes: ['shop.test'] });
  const key = formatTrafficKey('shop', 'routes', 'x');
  const publish = () => runAs(token, `put ${key} {"node":"lb-1","routes":[]}`);
  expect((await publish()).stderr).toContain('permission denied');
  const [warning = ''] = await diagnose();
  expect(warning).toMatch(
    /^Warning: load balancers do not record route owners or report failing requests, .*: lb-1\. Run /,
  );
  await succeed(/Run rosterctl (.*?),/.exec(warning)![1]!.replace('USER', user));
  expect((await publish()).code).toBe(0);
  expect(await diagnose()).toEqual([]);
  await succeed(`del ${key}`);
});

it.for([
  ['all', ''],
  ['team', '--prefix /app/ --service cart --service shop --node web:1'],
  ['layout', '--prefix /config/shop/ --prefix /services/db/ --service shop'],
] as const)('prints the command that upgrades the user %s within its scope', async ([user, flags]) => {
  await addOutdatedUser(user, flags);
  const token = await enrollHost(user, user);
  const read = async (service: string) => (await runAs(token, `get --prefix ${TRAFFIC_PREFIX}${service}/`)).code;
  // The permission is of no use without a load balancer.
  expect(await diagnose()).toEqual([]);
  await addLoadBalancer();
  const [warning = '', ...others] = await diagnose();
  expect([warning, others]).toEqual([expect.stringContaining(`user ${user} cannot read ${TRAFFIC_PREFIX}`), []]);
  const command = warning.split('Run: rosterctl ')[1]!;
  expect(command).toBe(`user add ${user} --preset agent ${flags}`.trim());
  expect(await read('shop')).toBe(1);
  await succeed(command);
  expect([await read('shop'), await read('db')]).toEqual([0, flags === '' ? 0 : 1]);
  expect(await diagnose()).toEqual([]);
});

it('accepts the permission from another role', async () => {
  await addLoadBalancer();
  await addOutdatedUser('both', '--service shop');
  await succeed('user add both --preset viewer');
  expect(await diagnose()).toEqual([]);
});

it('limits the number of users that it lists', async () => {
  await addLoadBalancer();
  for (let i = 0; i <= LISTED_USERS_MAX; i++) await addOutdatedUser(`many-${i}`);
  expect((await diagnose()).slice(LISTED_USERS_MAX)).toEqual([expect.stringMatching(/additional users .*: 1\./)]);
});

it('says that only root can check the permissions', async () => {
  await addLoadBalancer();
  expect(await diagnose(await succeed('token create ann --preset viewer'))).toEqual([
    `Note: cannot check the permissions on ${TRAFFIC_PREFIX} without the root role.`,
  ]);
});
