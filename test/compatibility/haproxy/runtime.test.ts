import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { Agent, createServer, type ServerResponse } from 'node:http';
import { type AddressInfo, createServer as createTcpServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { expect, it, onTestFinished, type TestContext } from 'vitest';
import { planUpdate, type Update } from '../../../confd/reload/haproxy/changes.ts';
import { DRAINING_SERVERS_MAX, HaproxyRuntime } from '../../../confd/reload/haproxy/runtime.ts';
import { requirePeers } from '../../support/peers.ts';
import { BIND, GLOBAL_SECTION, Haproxy } from './process.ts';

function plan(before: string, after: string): Update {
  const changes = planUpdate(before, after);
  if (typeof changes === 'string') throw new Error(changes);
  return changes;
}

/** Starts an HTTP server that responds with its HAProxy server name and never finishes the response to `/hold`. */
async function startUpstream(): Promise<{ address: string; held: ServerResponse[] }> {
  const held: ServerResponse[] = [];
  const server = createServer(({ url, headers }, response) => {
    response.write(headers['x-name']);
    if (url === '/hold') held.push(response);
    else response.end();
  });
  onTestFinished(() => server.close().closeAllConnections());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return { address: `127.0.0.1:${(server.address() as AddressInfo).port}`, held };
}

/** Starts HAProxy. The returned `change` function replaces the backend's servers at runtime. */
async function start(context: TestContext, servers: string, balance = 'roundrobin') {
  const head = `${GLOBAL_SECTION}defaults\n mode http\n timeout connect 1m\n timeout client 1m\n timeout server 1m
listen web\n ${BIND}\n balance ${balance}\n http-send-name-header x-name\n`;
  let current = `${head}${servers}\n`;
  const haproxy = await Haproxy.start(requirePeers(context, 'haproxy').haproxy, current);
  const runtime = new HaproxyRuntime(haproxy.socket);
  const change = (lines: string) => {
    const before = current;
    current = `${head}${lines}\n`;
    return runtime.apply(plan(before, current));
  };
  const listServers = async () => (await haproxy.queryTable('show servers state web')).map((row) => row.srv_name);
  return { haproxy, change, listServers };
}

it('revives a re-added server that still has connections, unless its options differ', async (context) => {
  const { address } = await startUpstream();
  const { haproxy, change } = await start(context, `server a ${address} weight 100 maxconn 9`);
  await haproxy.open('/hold');
  await change('');
  expect(await haproxy.request('/')).toBe('status 503');
  await change(`server a ${address} weight 7 maxconn 9`);
  expect(await haproxy.request('/')).toBe('a');
  expect(await haproxy.runCommand('get weight web/a')).toMatch(/^7 /);
  await change('');
  await expect(change(`server a ${address} maxconn 8`)).rejects.toThrow('different options');
});

it('deletes a removed server in a later update, once its connections are closed', async (context) => {
  const { address, held } = await startUpstream();
  const { haproxy, change, listServers } = await start(context, `server a ${address}`);
  await haproxy.open('/hold');
  await change(`server b ${address}`);
  expect(await listServers()).toEqual(['a', 'b']);
  held[0]!.destroy();
  let weight = 1;
  await expect.poll(() => change(`server b ${address} weight ${(++weight % 2) + 2}`).then(listServers)).toEqual(['b']);
});

it.for(['directly', 'after a removal'])(
  'rejects an address change %s while a connection is in use',
  async (how, context) => {
    const [old, other] = [await startUpstream(), await startUpstream()];
    const { haproxy, change } = await start(context, `server a ${old.address}`);
    await haproxy.open('/hold');
    if (how !== 'directly') await change('');
    await expect(change(`server a ${other.address}`)).rejects.toThrow('connections to its old address');
  },
);

it('changes the address of a server that has only idle connections', async (context) => {
  const [old, other] = [await startUpstream(), await startUpstream()];
  const { haproxy, change } = await start(context, `server a ${old.address}`);
  const agent = new Agent({ keepAlive: true });
  onTestFinished(() => agent.destroy());
  await haproxy.request('/', {}, agent);
  await expect
    .poll(() => haproxy.queryTable('show servers conn web'))
    .toMatchObject([{ used_cur: '0', idle_cur: '1' }]);
  await change(`server a ${other.address}`);
  await haproxy.open('/hold', {}, agent);
  expect([old.held.length, other.held.length]).toEqual([0, 1]);
});

it('spreads `balance random` over all added servers', async (context) => {
  const { address } = await startUpstream();
  const lines = (names: string) => [...names].map((name) => `server ${name} ${address} weight 20`).join('\n');
  const { haproxy, change } = await start(context, lines('a'), 'random');
  await change(lines('abcdef'));
  const seen = new Set<string>();
  await expect.poll(async () => seen.add(await haproxy.request('/')).size, { interval: 1 }).toBe(6);
});

it("adds a server to Debian's default configuration", (context) => {
  requirePeers(context, 'haproxy');
  const head = `${readFileSync('/etc/haproxy/haproxy.cfg', 'utf8')}\nbackend added\n\toption httpchk GET /health\n`;
  expect(plan(head, `${head}\tserver a 10.0.0.1:80 check\n`).servers).toMatchObject([{ kind: 'add', id: 'added/a' }]);
});

it('requires a reload if too many removed servers still have connections', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'haproxy-'));
  const busy = createTcpServer((socket) => {
    createInterface(socket).on('line', (line) => {
      socket.write(`${line.startsWith('del ') ? 'Server still has connections attached to it.' : ''}\n> `);
    });
  });
  onTestFinished(() => rm(directory, { recursive: true }));
  onTestFinished(() => void busy.close());
  await once(busy.listen(join(directory, 'admin.sock')), 'listening');
  const servers = Array.from({ length: DRAINING_SERVERS_MAX + 1 }, (_, i) => `server s${i} 10.0.0.1:80\n`);
  const changes = plan(`global\nbackend web\n${servers.join('')}`, 'global\nbackend web\n');
  await expect(new HaproxyRuntime(join(directory, 'admin.sock')).apply(changes)).rejects.toThrow('more than 10000');
});

it('marks a moved server down again after one failed check, as a reload would', async (context) => {
  const { address } = await startUpstream();
  const options = 'check inter 1h rise 2 fall 5';
  const { haproxy, change } = await start(context, `server a 127.0.0.1:1 ${options}`);
  const readState = async () => (await haproxy.queryTable('show servers state web'))[0]!;
  await expect.poll(readState).toMatchObject({ srv_op_state: '0' });
  await change(`server a ${address} ${options}`);
  // A server is down once its health falls below `rise`.
  expect(await readState()).toMatchObject({ srv_op_state: '2', srv_check_health: '2' });
  expect(await haproxy.request('/')).toBe('a');
});
