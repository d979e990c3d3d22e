import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { hostname, tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { type Client, connect, type RosterClient } from '../../../client/index.ts';
import { READS_MAX, READS_PREFIX } from '../../../model/services/reads.ts';
import { startAgent } from '../../../registrator/agent/agent.ts';
import { parseDefinitions } from '../../../registrator/sources/files/format.ts';
import { type EmbeddedNode, startNode } from '../../../server/programs/embedded/embedded.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { createRecordingLog } from '../store.ts';

/** Tests how agents and applications report which keys a service reads. */

let store: EmbeddedNode;
let client: RosterClient<Client>;
let directory: string;
beforeEach(async () => {
  store = await startNode();
  client = connect(store.endpoint);
  directory = await mkdtemp(join(tmpdir(), 'roster-reads-'));
});
afterEach(async () => {
  client.close();
  await store.stop();
  await rm(directory, { recursive: true, force: true });
});

const readRecords = async () =>
  Object.fromEntries(
    (await client.list(READS_PREFIX).toArray()).map(({ key, value }) => [
      key.slice(READS_PREFIX.length),
      JSON.parse(value),
    ]),
  );
const host = hostname();

it('an agent writes one record for all instances of a service', async () => {
  const instance = (id: string, reads: string) =>
    `[[service]]\nname = "shop"\nid = "${id}"\nport = 80\nreads = ${reads}\n`;
  const lines = [...Array(50).keys()].map((n) => instance(`s${n}`, '["/config/shop/", "/config/tax"]'));
  await writeFile(join(directory, 'all.toml'), `${lines.join('')}${instance('one', '"/config/shop/, /config/new"')}`);
  const options = { hostname: 'h1', files: directory, address: [{ kind: 'ip', ip: '10.0.0.1' }] as const };
  const agent = await startAgent(options, { client: client.etcd, log: createRecordingLog() });
  try {
    const keys = ['/config/new', '/config/shop/', '/config/tax'];
    await expect.poll(readRecords).toEqual({ 'shop/h1': { host: 'h1', keys } });
    await writeFile(join(directory, 'all.toml'), lines[0]!);
    await expect.poll(readRecords).toEqual({ 'shop/h1': { host: 'h1', keys: keys.slice(1) } });
  } finally {
    await agent.close();
  }
  expect(await readRecords()).toEqual({});
});

it.each([
  ['reads = 3', 'service[0].reads: expected a list of keys'],
  ['reads = [""]', 'service[0].reads: expected a key, or a prefix that ends with "/"'],
  [`reads = [${'"/a",'.repeat(READS_MAX + 1)}]`, `service[0].reads: too many keys; the limit is ${READS_MAX}`],
])('reports a validation error for %.12s in a service file', (line, fault) => {
  const text = `[[service]]\nname = "shop"\nport = 80\n${line}\n`;
  expect(parseDefinitions('a.toml', text).errors).toEqual([fault]);
});

describe('the client library', () => {
  it('reports reads from register() and config() until they are closed', async () => {
    await client.put('/config/shop/port', '1');
    const shop = await client.register('shop', { port: 80, address: '10.0.0.1', id: 'a', reads: ['/config/tax'] });
    const config = await client.config(['/config/common', '/config/shop/'], { service: 'shop' });
    // The suffix counts configurations in this process, which other test files share.
    const findProcessKey = async () => Object.keys(await readRecords()).find((name) => name !== 'shop/a');
    await expect.poll(findProcessKey).toMatch(new RegExp(`^shop/${host}:${process.pid}:\\d+$`));
    const processKey = String(await findProcessKey());
    await expect.poll(readRecords).toEqual({
      'shop/a': { host, keys: ['/config/tax'] },
      [processKey]: { host, keys: ['/config/common/', '/config/shop/'] },
    });
    config.close();
    await expect.poll(readRecords).toEqual({ 'shop/a': { host, keys: ['/config/tax'] } });
    await shop.close();
    expect(await readRecords()).toEqual({});
  });

  it('registers with a warning if it lacks permission to report reads', async () => {
    const access = ['--endpoints', store.endpoint];
    const shop = 'role grant-permission shop readwrite';
    for (const command of ['user add root:pw', 'user grant-role root root', 'user add shop:pw', 'role add shop']) {
      await rosterctl([...access, ...command.split(' ')]);
    }
    for (const command of [`${shop} /services/ --prefix`, `${shop} /catalog/ --prefix`, 'user grant-role shop shop']) {
      await rosterctl([...access, ...command.split(' ')]);
    }
    expect((await rosterctl([...access, 'auth', 'enable'])).code).toBe(0);
    const warnings: string[] = [];
    vi.spyOn(process, 'emitWarning').mockImplementation((text) => void warnings.push(String(text)));
    const shopClient = connect({ endpoints: [store.endpoint], user: 'shop', password: 'pw' });
    try {
      const registration = await shopClient.register('shop', { port: 80, address: '10.0.0.1', reads: ['/config/tax'] });
      await expect.poll(() => warnings).toHaveLength(1);
      expect(warnings[0]).toMatch(/^cannot report which keys shop reads: .*permission denied/);
      expect(registration.problem).toBeUndefined();
      await registration.close();
      expect(warnings).toHaveLength(1);
    } finally {
      shopClient.close();
      vi.restoreAllMocks();
    }
  });
});
