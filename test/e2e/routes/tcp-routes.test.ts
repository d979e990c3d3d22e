/** TCP routes through real proxies. isolation.test.ts covers hostile labels. */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir } from 'node:fs/promises';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { userInfo } from 'node:os';
import { dirname } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { requirePeers } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';
import { Balancer, eventually, until } from './balancer.ts';
import { isBefore, selectBuilds } from './builds.ts';

/** PostgreSQL refuses to run as root. */
const AS_USER = process.getuid?.() === 0 ? ['unshare', '--map-user=65534', '--map-group=65534'] : [];

/** Answers each message with its name. `connections` counts all that it has accepted. */
async function listen(name: string): Promise<{ port: number; connections: number }> {
  const sockets: Socket[] = [];
  const server = createServer((socket) => {
    result.connections++;
    sockets.push(socket.on('error', () => {}).on('data', () => socket.write(name)));
  }).listen(0, '127.0.0.1');
  onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  await once(server, 'listening');
  const result = { port: (server.address() as AddressInfo).port, connections: 0 };
  return result;
}

function open(port: number): Socket {
  const socket = connect(port, '127.0.0.1').on('error', () => {});
  onTestFinished(() => void socket.destroy());
  return socket;
}

function ask(socket: Socket): Promise<string> {
  socket.write('?');
  return new Promise((resolve) => {
    if (socket.closed) resolve('closed');
    socket.once('data', (data) => resolve(String(data))).once('close', () => resolve('closed'));
  });
}

describe.each(selectBuilds(['haproxy', 'nginx', 'caddy']))('%s', (peer, build) => {
  const balancer = new Balancer(build.proxy, build.program);
  // The oldest nginx is built without the stream module.
  const canServe = build.proxy !== 'caddy' && peer !== 'nginx-oldest';
  let first: number;
  let second: number;
  const start = (...flags: string[]) => balancer.start([`--allow-tcp-ports=${first},${second}`, ...flags]);
  const list = async () => (await balancer.ctl('route', 'list')).replace(/\s+/g, ' ');

  beforeAll(async () => {
    await balancer.open();
    [first, second] = [await freePort(), await freePort()];
  });
  afterAll(() => balancer.close());
  beforeEach(async (context) => {
    requirePeers(context, peer);
    await balancer.clear();
  });

  if (!canServe) {
    it('says why it serves no TCP route, and serves the others', async () => {
      await balancer.register('db/1', [`tcp:${first}`, 'db.localhost']);
      await start();
      expect(await balancer.ask('db.localhost')).toBe('db');
      await eventually(list).toMatch(/tcp:\d+ db 1\/1 refused tcp:.*(Caddy cannot serve TCP|lacks its stream module)/);
    });
    return;
  }

  it('balances by weight, keeps connections through a drain and a new route, and probes no instance', async () => {
    const [light, heavy, other] = [await listen('light'), await listen('heavy'), await listen('other')];
    await balancer.register('db/light', [`tcp:${first}`], { port: light.port });
    await start('--proxy-log-format=json');
    await eventually(list).toContain(`tcp:${first} db 1/1 active`);
    const held = open(first);
    expect([await ask(held), await ask(open(second))]).toEqual(['light', 'closed']);
    const { reloads } = (await balancer.readReport())!;

    await balancer.register('db/heavy', [`tcp:${first}`], { port: heavy.port, weight: 4 });
    await balancer.register('db/dead', [`tcp:${first}`], { port: await freePort() });
    await balancer.register('git/1', [`tcp:${second}`], { port: other.port });
    await balancer.applied();
    const answers = [];
    for (let count = 0; count < 30; count++) answers.push(await ask(open(first)));
    expect(new Set(answers)).toEqual(new Set(['light', 'heavy']));
    expect(answers.filter((name) => name === 'heavy').length).toBeGreaterThanOrEqual(20);

    await balancer.register('db/light', [`tcp:${first}`], { port: light.port, state: 'draining' });
    await balancer.applied();
    for (let count = 0; count < 10; count++) expect(await ask(open(first))).toBe('heavy');
    expect([await ask(held), await ask(open(second))]).toEqual(['light', 'other']);
    expect([light.connections + heavy.connections, other.connections]).toEqual([41, 1]);
    if (build.proxy === 'haproxy' && !isBefore(build, 'haproxy', '2.6'))
      expect((await balancer.readReport())!.reloads).toBe(reloads);
  });

  it('opens only the allowed ports, and keeps each with its owner', async () => {
    const [forbidden, db, thief] = [await freePort(), await listen('db'), await listen('thief')];
    await balancer.register('thief/1', [`tcp:${second}`, `tcp:${forbidden}`], { port: thief.port });
    await balancer.register('db/1', [`tcp:${first}`], { port: db.port });
    await start(`--assign-domain=tcp:${second}=git`);
    await balancer.register('thief/2', [`tcp:${first}`], { port: thief.port });
    await balancer.register('db/1', [`tcp:${first}`], { port: db.port, state: 'failing' });
    await balancer.applied();
    for (const port of [first, second, forbidden]) expect(await ask(open(port))).toBe('closed');
    expect(thief.connections).toBe(0);
    const text = await list();
    expect(text).toContain(`port ${forbidden} is not in --allow-tcp-ports`);
    expect(text).toContain(`tcp:${second} is assigned to git`);
    expect(text).toContain(`the route belongs to db; to move it, run: rosterctl route move tcp:${first} thief`);

    await balancer.ctl('route', 'move', `tcp:${first}`, 'thief');
    await eventually(() => ask(open(first))).toBe('thief');
  });

  it('refuses a route that leads back to its own port, and does not start on a port that is in use', async () => {
    await balancer.register('loop/1', [`tcp:${first}`], { port: first });
    await start();
    expect(await ask(open(first))).toBe('closed');
    await eventually(list).toMatch(/refused .*the load balancer's own port/);
    await balancer.stopRenderer();
    const { port } = await listen('other');
    balancer.launch([`--allow-tcp-ports=${port}`]);
    await once(balancer.renderer!, 'close');
    expect(balancer.log.replace(/\s+/g, ' ')).toMatch(new RegExp(`port ${port} is in use.*--allow-tcp-ports`));
  });

  it('carries psql, and git push over SSH', async (context) => {
    const { postgres, sshd } = requirePeers(context, 'postgres', 'sshd', 'git');
    const [dbPort, sshPort] = [await freePort(), await freePort()];
    const env = { PATH: `${dirname(postgres)}:${process.env.PATH}`, LC_ALL: 'C', HOME: balancer.directory };
    const options = { cwd: balancer.directory, env };
    const toCommand = (script: string) => {
      const [program, ...args] = [...AS_USER, 'sh', '-ec', script];
      return [program!, args] as const;
    };
    const run = async (script: string) => (await promisify(execFile)(...toCommand(script), options)).stdout;
    const serve = (script: string): ChildProcess => spawn(...toCommand(script), { ...options, stdio: 'ignore' });
    await run(`initdb --no-sync --username postgres --auth trust data
      ssh-keygen -q -t ed25519 -N '' -f key; git init -q --bare remote.git; git init -q local
      git -C local -c user.name=Test -c user.email=test@example.com commit -q --allow-empty -m Pushed`);
    // The user nobody has no shell, so sshd runs as the test's user.
    const settings = [`HostKey=${balancer.directory}/key`, `AuthorizedKeysFile=${balancer.directory}/key.pub`];
    const sshdFlags = [...settings, 'StrictModes=no', 'PidFile=none', `ListenAddress=127.0.0.1:${sshPort}`];
    if (AS_USER.length > 0) await mkdir('/run/sshd', { recursive: true });
    const servers = [
      serve(`exec postgres -D data -k '' -h 127.0.0.1 -p ${dbPort} -F`),
      spawn(sshd, ['-D', '-f', '/dev/null', ...sshdFlags.flatMap((each) => ['-o', each])], { stdio: 'ignore' }),
    ];
    onTestFinished(async () => {
      for (const server of servers) if (server.kill('SIGINT')) await once(server, 'exit');
    });
    await balancer.register('db/1', [`tcp:${first}`], { port: dbPort });
    await balancer.register('git/1', [`tcp:${second}`], { port: sshPort });
    await start();
    await until(
      async () => expect(await run(`psql -h 127.0.0.1 -p ${first} -U postgres -Atc 'select 6 * 7'`)).toBe('42\n'),
      200,
    );
    const ssh = `ssh -F none -i $HOME/key -o BatchMode=yes -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null`;
    const remote = `ssh://${userInfo().username}@127.0.0.1:${second}$HOME/remote.git`;
    await run(`GIT_SSH_COMMAND="${ssh}" git -C local push -q ${remote} HEAD:refs/heads/main`);
    expect(await run('git -C remote.git log --format=%s main')).toBe('Pushed\n');
  });
});
