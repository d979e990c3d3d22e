import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { Client } from '../../../../client/etcd/client.ts';
import type { ChecklistItem } from '../../../../ctl/commands/diagnose/production.ts';
import type { CertificateEntry } from '../../../../model/certificate-report.ts';
import { formatGroupPrefix } from '../../../../model/certificates/record-keys.ts';
import { formatEnvelope } from '../../../../model/certificates/records.ts';
import { buildReportKeys as report, buildValidEntry as valid } from '../../../model/fleet/certificate-reports.ts';
import { buildInstanceKeys, buildProcessKeys, type Keys } from '../../../model/fleet/keys.ts';
import { type EmbeddedStore, startEmbedded } from '../../../support/embedded.ts';
import { rosterctl } from '../../run-ctl.ts';

const DAY_MS = 86_400_000;

let store: EmbeddedStore;
let client: Client;
beforeAll(async () => {
  store = await startEmbedded();
  client = new Client({ endpoints: [store.endpoint] });
});
afterAll(async () => {
  client.close();
  await store.stop();
});
beforeEach(() => client.delete('/', { prefix: true }));

const run = (line: string) => rosterctl(['--endpoints', store.endpoint, ...line.split(' ')], { columns: 80 });

async function put(...all: Keys[]): Promise<void> {
  for (const [key, value] of all.flatMap((keys) => Object.entries(keys))) await client.put(key, value);
}

function buildStored(group: string, name: string): Keys {
  const summary = { names: [name], validFromMs: 0, validToMs: Date.now() + 30.5 * DAY_MS };
  return { [`${formatGroupPrefix(group)}imported/${name}`]: formatEnvelope({ key: 'k1', data: '', summary }) };
}

function putTroubledGroup(): Promise<void> {
  const missing: CertificateEntry = { name: 'blog.example.com', state: 'missing', source: 'acme' };
  const failed = { ...missing, detail: 'the CA says\x1bno', retryAtMs: Date.now() + 299_000 };
  const expiring = valid('*.corp.example', {
    state: 'expiring',
    source: 'imported',
    expiresMs: Date.now() + 12.5 * DAY_MS,
  });
  const common = [valid('shop.example.com'), expiring];
  return put(
    report('lb-1', { isIssuer: true, entries: [failed, ...common] }),
    report('lb-2', { entries: [missing, ...common] }),
  );
}

it('lists the certificates of a group', async () => {
  expect((await run('certificate list')).stdout).toBe('No certificates found.\n');
  await putTroubledGroup();
  const { code, stdout } = await run('certificate list');
  expect(code).toBe(0);
  expect(stdout).toMatchInlineSnapshot(`
    "HOST              SOURCE    EXPIRES     SERVED BY  STATUS
    *.corp.example    imported  in 12 days  2 of 2     expires soon
    blog.example.com  acme      -           0 of 2     not issued: the CA says no;
                                                       next attempt in 4m
    shop.example.com  acme      in 89 days  2 of 2     valid
    "
  `);
  expect(JSON.parse((await run('certificate list -w json')).stdout)[1]).toMatchObject({
    host: 'blog.example.com',
    state: 'missing',
    status: 'not issued',
    expires: null,
  });
});

it('explains why load balancers do not serve stored certificates', async () => {
  await put(report('lb-1', { access: 'denied' }), report('lb-2', { access: 'no-key-file' }));
  await put(
    report('lb-4', { group: 'internal', omitted: 3 }),
    buildStored('default', 'a.test'),
    buildStored('internal', 'b.test'),
  );
  expect((await run('certificate list')).stdout).toMatchInlineSnapshot(`
    "HOST    GROUP     SOURCE    EXPIRES     SERVED BY  STATUS
    a.test  default   imported  in 30 days  0 of 2     not served on lb-1:
                                                       permission denied; not served
                                                       on lb-2: no key file
    b.test  internal  imported  in 30 days  0 of 1     not confirmed: the report is
                                                       truncated

    lb-1: no permission to read stored certificates. As the root user, run this,
      where USER is the renderer's user or join pool:
      rosterctl user add USER --preset load-balancer
    lb-2: cannot use stored certificates without --secret-key-file.
    lb-4: the report is truncated to 500 hosts, those with problems first.
    "
  `);
  expect((await run('certificate list --group internal')).stdout).not.toMatch(/a\.test|lb-1/);
});

it('names the causes that only one load balancer knows, in the list and in doctor', async () => {
  const entries = [...'abcdef'].map((name) => valid(`${name}.test`, { state: 'expired', expiresMs: 1 }));
  const expired = entries.map(({ name }) => `the certificate for ${name} has expired`);
  const causes = ['cannot order certificates: ECONNREFUSED', 'the proxy rejects a certificate: bad curve'];
  await put(report('lb-1', { entries }, expired), report('lb-2', { entries }, [...causes, ...expired]));
  expect((await run('certificate list')).stdout.split('\n\n')[1]).toBe(`lb-2: ${causes[0]}\nlb-2: ${causes[1]}\n`);
  expect((await run('doctor -w json')).stdout).toMatch(/ECONNREFUSED.*bad curve/);
});

it('fits its help in 80 columns', async () => {
  for (const name of ['import', 'list', 'delete', 'reencrypt'])
    expect((await run(`certificate ${name} --help`)).stdout).not.toMatch(/.{81}/);
});

it("adds certificate problems to the routes' text, but not to their JSON status", async () => {
  await putTroubledGroup();
  await put(
    buildInstanceKeys('web', 'app-1', { routes: ['shop.example.com', 'blog.example.com/a', 'x.corp.example'] }),
  );
  expect((await run('route list')).stdout).toMatchInlineSnapshot(`
    "ROUTE               SERVICE  HEALTHY  STATUS
    blog.example.com/a  web      1/1      active; certificate not issued
    shop.example.com    web      1/1      active
    x.corp.example      web      1/1      active; certificate expires soon

    For details on the certificates, run: rosterctl certificate list
    "
  `);
  expect(JSON.parse((await run('route list -w json')).stdout)).toMatchObject(
    ['missing', 'valid', 'expiring'].map((state) => ({ status: 'active', certificate: { state } })),
  );
});

it('warns about problems and missing permissions in doctor, without failing', async () => {
  const diagnose = async () => {
    const { code, stdout } = await run('doctor -w json');
    expect(code).toBe(0);
    return stdout;
  };
  const remedy = 'rosterctl user add USER --preset load-balancer';
  await put(report('lb-1', { access: 'denied' }), buildStored('internal', 'a.test'));
  expect(await diagnose()).not.toContain('certificate');
  await put(report('lb-1', { access: 'denied' }, [...'abcdefg']));
  expect(await diagnose()).toMatch(new RegExp(`problem on lb-1: e.*certificate problems: 2.*${remedy}`));
  await put(report('lb-1', { access: 'denied' }), buildStored('default', 'a.test'));
  expect(await diagnose()).toContain(remedy);
});

const secure = (fields: Partial<CertificateEntry> = {}) => report('lb-1', { entries: [valid('a.test', fields)] });

it.each<[string, Keys, string | undefined]>([
  ['no load balancer', {}, undefined],
  ['no HTTPS', report('lb-1', { access: 'denied' }), undefined],
  ['no routes', secure({ state: 'unused', expiresMs: 1 }), undefined],
  ['a valid certificate', secure(), 'pass'],
  ['one that expires soon', secure({ state: 'expiring' }), 'pass'],
  ['peers without HTTPS', { ...secure(), ...report('lb-2', { access: 'no-key-file' }) }, 'pass'],
  ['a missing certificate', secure({ state: 'missing' }), 'fail'],
  ['a denied peer', { ...secure(), ...report('lb-2', { access: 'denied' }) }, 'fail'],
  ['no probe', secure({ state: 'unconfirmed', isServed: undefined }), 'unknown'],
  ['an unreachable renderer', { ...secure(), ...buildProcessKeys('lb-1', { role: 'renderer' }, false) }, 'unknown'],
])('checks HTTPS for production with %s', async (_, keys, expected) => {
  await put(keys);
  const items: Partial<ChecklistItem>[] = JSON.parse((await run('doctor --production -w json')).stdout);
  expect(items.find(({ check }) => check === 'https')?.result).toBe(expected);
  expect(items.filter(({ check, severity }) => check === undefined && severity === 'wrong')).toEqual([]);
});
