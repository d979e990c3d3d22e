/** A drained node stays drained until it is resumed, whatever starts on it in the meantime. */
import { hostname } from 'node:os';
import { afterEach, beforeEach, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { connect } from '../../../client/index.ts';
import { buildInstanceKeys } from '../../model/fleet/keys.ts';
import { startEmbedded } from '../../support/embedded.ts';
import { freePort } from '../../support/ports.ts';
import { TestDeployment } from './deployment.ts';

let store: Awaited<ReturnType<typeof startEmbedded>>;
let site: TestDeployment;
let client: Client;

beforeEach(async () => {
  store = await startEmbedded();
  site = new TestDeployment(store.endpoint);
  client = new Client({ endpoints: [store.endpoint] });
});
afterEach(async () => {
  await site.close();
  client.close();
  await store.stop();
});

const run = async (line: string): Promise<string> => {
  const { code, stdout, stderr } = await site.ctl(line);
  expect(code, `${line}: ${stderr}`).toBe(0);
  return stdout;
};

/** Only usable instances have an `address` key, so the history shows whether one could ever get a request. */
async function expectNeverUsable(prefix: string): Promise<void> {
  await client.put(`${prefix}~`, 'end');
  for await (const item of client.watch(prefix, { prefix: true, start_revision: 1 }))
    if (item.kind === 'events') return expect(item.events[0]!.kv.key).toBe(`${prefix}~`);
}

it('drains instances that start later, from every source and across restarts', async () => {
  const api = await freePort();
  const first = await site.startAgent('a', []);
  await site.waitForOutput('node list', /^a /m);
  expect(await run('node drain a')).toBe('Drained node a, which has no instances.\n');
  await first.stop();
  await site.startAgent('a', [{ name: 'web', id: 'file', port: 81 }], [`--api=${api}`]);
  const post = (method: string, path: string, body: object) =>
    fetch(`http://127.0.0.1:${api}${path}`, { method, body: JSON.stringify(body) });
  await post('POST', '/services', { name: 'web', id: 'native', port: 82 });
  await post('PUT', '/v1/agent/service/register', { Name: 'web', ID: 'consul', Port: 83 });
  const port = String(await freePort());
  const listen = 'require("net").createServer((socket) => socket.destroy()).listen(process.env.PORT)';
  const flags = ['--hostname', 'a', '--ip', '127.0.0.1', '--name', 'web', '--port', port];
  await site.startAgentWithArgs(['exec', ...flags, '--', process.execPath, '-e', listen]);
  await site.waitForOutput('service list', /web +0\/4 +4 draining/);
  await expectNeverUsable('/services/');
  await client.delete('/services/~');
  expect(await run('node list')).toMatch(/^a .* alive, drained, 4 instances draining$/m);
  expect((await site.ctl('service wait web native --timeout 100ms')).stderr).toContain(
    'node "a" is drained until you run: rosterctl node resume a',
  );
  expect(await site.ctl('service resume web native')).toMatchObject({
    code: 1,
    stderr: 'Error: cannot resume: node "a" is drained\nhint: run: rosterctl node resume a\n',
  });
  await run('service drain web file');
  expect(await run('node resume a')).toMatch(/^Resumed .*native\. Still drained by "service drain": file\.\n$/);
  await run('service wait web --healthy 3');
  expect(await run('node list -w json')).toContain('"drained":false');
});

it('drains an application that registers itself', async () => {
  const node = hostname();
  await site.startAgent(node, []);
  await site.waitForOutput('node list', /alive/);
  await run(`node drain ${node}`);
  const application = connect({ endpoints: [store.endpoint] });
  onTestFinished(() => application.close());
  const registration = await application.register('web', { port: 81, address: '10.0.0.1' });
  await expectNeverUsable('/services/');
  await client.delete('/services/~');
  await run(`node resume ${node}`);
  expect(await run('service list')).toMatch(/web +1\/1/);
  await run(`node drain ${node} --force`);
  expect(await run('service list')).toMatch(/web +0\/1 +1 draining/);
  await registration.close();
});

it('drains and resumes a node in one transaction each', async () => {
  const services = Array.from({ length: 70 }, (_, at) => ({ name: `s${at}`, port: 100 + at }));
  await site.startAgent('a', services);
  await site.waitForOutput('node list', /^a .* 70 /m);
  await run('node drain a --force');
  await run('node resume a');
  const revisions: number[] = [];
  for await (const item of client.watch('/_roster/overrides/', { prefix: true, start_revision: 1 })) {
    if (item.kind === 'events') revisions.push(...item.events.map(({ kv }) => kv.mod_revision));
    if (revisions.length >= 2 * 71) break;
  }
  expect(new Set(revisions).size).toBe(2);
});

it('does not count an instance that a drained node has not withdrawn', async () => {
  await site.startAgent('a', []);
  await site.startAgent('b', [{ name: 'web', port: 81 }]);
  await site.waitForOutput('node list', /^a /m);
  await run('node drain a');
  for (const [key, value] of Object.entries(buildInstanceKeys('web', 'a'))) await client.put(key, value);
  expect(await run('service get web')).toContain('draining requested, but still in use');
  expect((await site.ctl('node drain b')).stderr).toContain('no serving instance left');
});

it('rejects an unknown node, and keeps the drain of a stopped node until it is forgotten', async () => {
  const agent = await site.startAgent('app-1', []);
  await site.waitForOutput('node list', /app-1/);
  expect(await site.ctl('node drain app-2')).toMatchObject({ code: 1, stderr: expect.stringContaining('not found') });
  expect(await run('get --prefix /_roster/overrides/')).toBe('');
  await run('node drain app-1');
  await agent.stop();
  expect(await run('node list')).toMatch(/^app-1 .*, drained$/m);
  await run('node forget app-1');
  expect(await run('get --prefix /_roster/overrides/')).toBe('');
});
