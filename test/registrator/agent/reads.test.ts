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
import { recordingLog } from '../store.ts';

/** Tests how agents and applications report which keys a service reads. */

let store: EmbeddedNode;
let client: RosterClient<Client>;
let folder: string;
beforeEach(async () => {
  store = await startNode();
  client = connect(store.endpoint);
  folder = await mkdtemp(join(tmpdir(), 'roster-reads-'));
});
afterEach(async () => {
  client.close();
  await store.stop();
  await rm(folder, { recursive: true, force: true });
});

const records = async () =>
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
  await writeFile(join(folder, 'all.toml'), `${lines.join('')}${instance('one', '"/config/shop/, /config/new"')}`);
  const options = { hostname: 'h1', files: folder, address: [{ kind: 'ip', ip: '10.0.0.1' }] as const };
  const agent = await startAgent(options, { client: client.etcd, log: recordingLog() });
  try {
    const keys = ['/config/new', '/config/shop/', '/config/tax'];
    await expect.poll(records).toEqual({ 'shop/h1': { host: 'h1', keys } });
    await writeFile(join(folder, 'all.toml'), lines[0]!);
    await expect.poll(records).toEqual({ 'shop/h1': { host: 'h1', keys: keys.slice(1) } });
  } finally {
    await agent.close();
  }
  expect(await records()).toEqual({});
});

it.each([
  ['reads = 3', 'service[0].reads: expected a list of keys'],
  ['reads = [""]', 'service[0].reads: expected a key, or a prefix that ends with "/"'],
  [`reads = [${'"/a",'.repeat(READS_MAX + 1)}]`, `service[0].reads: too many keys; the limit is ${READS_MAX}`],
])('reports a validation error for %.12s in a service file', (line, fault) => {
  const text = `[[service]]\nname = "shop"\nport = 80\n${line}\n`;
  expect(parseDefinitions('a.toml', text).faults).toEqual([fault]);
});

describe('the client library', () => {
  it('reports reads from register() and config() until they are closed', async () => {
    await client.put('/config/shop/port', '1');
    const shop = await client.register('shop', { port: 80, address: '10.0.0.1', id: 'a', reads: ['/config/tax'] });
    const config = await client.config(['/config/common', '/config/shop/'], { service: 'shop' });
    // The suffix counts configurations in this process, which other test files share.
    const findProgram = async () => Object.keys(await records()).find((name) => name !== 'shop/a');
    await expect.poll(findProgram).toMatch(new RegExp(`^shop/${host}:${process.pid}:\\d+$`));
    const program = String(await findProgram());
    await expect.poll(records).toEqual({
      'shop/a': { host, keys: ['/config/tax'] },
      [program]: { host, keys: ['/config/common/', '/config/shop/'] },
    });
    config.close();
    await expect.poll(records).toEqual({ 'shop/a': { host, keys: ['/config/tax'] } });
    await shop.close();
    expect(await records()).toEqual({});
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
    const own = connect({ endpoints: [store.endpoint], user: 'shop', password: 'pw' });
    try {
      const registration = await own.register('shop', { port: 80, address: '10.0.0.1', reads: ['/config/tax'] });
      await expect.poll(() => warnings).toHaveLength(1);
      expect(warnings[0]).toMatch(/^cannot report which keys shop reads: .*permission denied/);
      expect(registration.problem).toBeUndefined();
      await registration.close();
      expect(warnings).toHaveLength(1);
    } finally {
      own.close();
      vi.restoreAllMocks();
    }
  });
});
