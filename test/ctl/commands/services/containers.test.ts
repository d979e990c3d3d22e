/** Commands select instances by the container names and IDs that Docker prints. */
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/etcd/client.ts';
import { DRAINS_PREFIX } from '../../../../model/services/drain-record.ts';
import { type EmbeddedStore, startEmbedded } from '../../../support/embedded.ts';
import { type Outcome, rosterctl } from '../../run-ctl.ts';

const CONTAINER = '0123456789abcdef'.repeat(4);
const SHORT_ID = CONTAINER.slice(0, 12);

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

const run = (line: string): Promise<Outcome> =>
  rosterctl(['--endpoints', store.endpoint, 'service', ...line.split(' ')]);

/** No agent runs, so the default state is the one that a drain waits for. */
const register = (id: string, containerName: string, fields: object = {}) =>
  client.put(
    `/catalog/web/${id}`,
    JSON.stringify({ ip: '10.0.0.7', port: 80, state: 'draining', origin: `docker:${containerName}`, ...fields }),
  );

async function select(line: string): Promise<string[]> {
  const { code, stdout, stderr } = await run(`${line} -w json`);
  expect(code, stderr).toBe(0);
  return (JSON.parse(stdout) as { instances: { id: string }[] }).instances.map(({ id }) => id);
}

describe('a container name', () => {
  it.each(['drain web web-1', 'maintenance web web-1', 'weight web web-1 1', 'explain web web-1'])(
    'selects every port in "%s"',
    async (line) => {
      for (const id of ['h1:web-1:80', 'h1:web-1:81:udp']) await register(id, 'web-1');
      await register('h1:web-10:80', 'web-10');
      expect(await select(line)).toEqual(['h1:web-1:80', 'h1:web-1:81:udp']);
    },
  );

  it('selects an instance with a custom ID, and each instance only once', async () => {
    await register('main', 'web-1', { node: 'h1' });
    expect(await select('drain web web-1 main')).toEqual(['main']);
  });

  it('yields to an instance ID', async () => {
    await register('h1:web-1:80', 'web-1');
    await register('web-1', 'other');
    expect(await select('drain web web-1')).toEqual(['web-1']);
  });

  it('is read from the ID in the address layout, and after the container has stopped', async () => {
    await client.put('/services/web/h1:web-1:80', '10.0.0.7:80');
    expect(await select('explain web web-1')).toEqual(['h1:web-1:80']);
    await client.put('/_roster/overrides/web/h1:web-2:80', '{"state":"draining"}');
    expect(await select('resume web web-2')).toEqual(['h1:web-2:80']);
  });

  it('does not select an instance from another source', async () => {
    await register('h1:web:80', '', { origin: 'file:/etc/roster/web.toml' });
    expect(await run('drain web web')).toMatchObject({ code: 1, stderr: expect.stringContaining('no instance "web"') });
  });

  it('requires --node if several nodes use it, and then drains only that container', async () => {
    await register('h1:web-1:80', 'web-1');
    await register('h2:web-1:80', 'web-1', { container: CONTAINER });
    await register('h2:web-2:80', 'web-2');
    for (const line of ['drain web web-2 web-1', 'resume web web-1', 'wait web web-1']) {
      const stderr = expect.stringMatching(/several nodes have a container "web-1": h1 and h2\n.*--node/);
      expect(await run(line)).toMatchObject({ code: 1, stderr });
    }
    expect((await client.getPrefix('/_roster/overrides/')).kvs).toEqual([]);
    expect((await run('drain web web-2 --node h1')).stderr).toContain('no instance "web-2" on node "h1"');
    expect(await run('drain web web-1 --all')).toMatchObject({ code: 128 });

    expect(await select('drain web web-1 --node h2')).toEqual(['h2:web-1:80']);
    const { kvs } = await client.getPrefix(DRAINS_PREFIX);
    expect(kvs.map(({ value }) => JSON.parse(Buffer.from(value).toString()).container)).toEqual([CONTAINER]);
  });
});

it('selects by container ID, and resumes by it after the container has stopped', async () => {
  await register('h1:web-1:80', 'web-1', { container: CONTAINER });
  await register('h2:web-1:80', 'web-1', { container: 'f'.repeat(64) });
  expect(await run(`drain web ${SHORT_ID.slice(0, -1)}`)).toMatchObject({ code: 1 });
  expect(await select(`drain web ${CONTAINER}`)).toEqual(['h1:web-1:80']);
  await client.delete('/catalog/web/h1:web-1:80');
  expect(await select(`resume web ${SHORT_ID}`)).toEqual(['h1:web-1:80']);
  expect((await client.getPrefix(DRAINS_PREFIX)).kvs).toEqual([]);
});

it('waits for the given containers, however many other instances are healthy', async () => {
  const explainWait = async (args: string) => (await run(`wait web ${args} --timeout 1ms`)).stderr;
  await register('h2:web-1:80', 'web-1', { state: 'up' });
  expect(await explainWait(SHORT_ID)).toContain(`${SHORT_ID} is not registered`);
  expect(await explainWait('web-1 --node h1')).toContain('web-1 is not registered');
  expect(await explainWait('--node h1')).toContain('web has 0 healthy instances on h1');

  await register('h1:web-1:80', 'web-1', { container: CONTAINER, state: 'up' });
  await register('h1:web-1:81', 'web-1', { container: CONTAINER, state: 'starting' });
  expect(await explainWait(SHORT_ID)).toContain('h1:web-1:81 is starting');

  const waiting = run(`wait web ${SHORT_ID}`);
  await register('h1:web-1:81', 'web-1', { container: CONTAINER, state: 'up' });
  expect(await waiting).toMatchObject({ code: 0, stdout: 'web has 3 healthy instances.\n' });
});

it('does not wait for a canary with weight 0 to get a weight', async () => {
  await register('h1:web-1:80', 'web-1', { state: 'up', weight: 0 });
  const warning = 'Warning: h1:web-1:80 has weight 0, so it receives no traffic\n';
  expect(await run('wait web web-1')).toMatchObject({ code: 0, stderr: warning });
  expect((await run('wait web --timeout 1ms')).stderr).toContain('all weights are 0');
  await register('h2:web-2:80', 'web-2', { state: 'up' });
  expect(await run('wait web --node h1')).toMatchObject({ code: 0, stderr: '' });
});
