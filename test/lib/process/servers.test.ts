/** Reloads real pre-forking servers under load. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../client/index.ts';
import { listProcesses, readProcess } from '../../../lib/process/process-table.ts';
import { createTempDirFactory, writeFiles } from '../../ctl/temp-dirs.ts';
import { fetchRoot, LoadGenerator } from '../../e2e/discovery/requests.ts';
import { eventually } from '../../registrator/wait.ts';
import { type EmbeddedStore, startEmbedded } from '../../support/embedded.ts';
import { requirePeers } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';
import { byTier } from '../../support/tier.ts';
import { type SupervisorFixture, startRenderer, startWrapper } from './supervisors.ts';

const RELOADS = byTier({ ci: 5, soak: 20 });

/** Each server responds with its worker's PID, after a delay that keeps requests in flight. */
const SERVERS = {
  async gunicorn(program: string, directory: string, port: number) {
    const app = `import os, time
def app(environ, start_response):
    time.sleep(0.05)
    start_response('200 OK', [])
    return [str(os.getpid()).encode()]
`;
    await writeFiles(directory, { 'app.py': app });
    return `${program} --chdir ${directory} --workers 2 --bind 127.0.0.1:${port} app:app`;
  },
  async nginx(program: string, directory: string, port: number) {
    const modules = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'];
    const config = `daemon off; worker_processes 2; pid nginx.pid; events {}
http {
  access_log off; ${modules.map((name) => `${name}_temp_path ${name};`).join(' ')}
  limit_req_zone $server_port zone=all:1m rate=200r/s;
  server {
    listen 127.0.0.1:${port};
    location / { limit_req zone=all burst=100; try_files /none @pid; }
    location @pid { return 200 $pid; }
  }
}`;
    await writeFiles(directory, { 'nginx.conf': config });
    return `${program} -p ${directory} -e stderr -c nginx.conf`;
  },
};

const SUPERVISORS = {
  'roster exec': (fixture: SupervisorFixture, command: string) =>
    startWrapper(fixture, ['exec', '--on-change', 'SIGHUP'], command),
  exec_cmd: (fixture: SupervisorFixture, command: string) =>
    startRenderer(fixture, { exec_cmd: command, reload_signal: 'HUP' }),
};

const createTempDir = createTempDirFactory();
let store: EmbeddedStore;
let client: Client;

beforeAll(async () => {
  store = await startEmbedded();
  client = new Client({ endpoints: [store.endpoint] });
});
afterAll(async () => {
  client?.close();
  await store?.stop();
});

const listChildren = (pid: number): number[] =>
  listProcesses().flatMap((entry) => (entry.parent === pid && !entry.isZombie ? entry.pid : []));

describe.each(['gunicorn', 'nginx'] as const)('%s', (name) => {
  it.for(Object.entries(SUPERVISORS))(
    `under %s drops no requests across ${RELOADS} reloads`,
    async ([, start], context) => {
      const program = requirePeers(context, name)[name];
      const [directory, port] = await Promise.all([createTempDir(), freePort()]);
      const command = await SERVERS[name](program, directory, port);
      const { actor, change } = await start({ client, endpoint: store.endpoint, folder: directory }, command);
      context.onTestFinished(() => actor.kill('SIGTERM'));
      await eventually('the first response', async () => (await fetchRoot(port)) !== undefined);
      const master = readProcess(Number(await fetchRoot(port)))!.parent;
      const load = new LoadGenerator(port, 4);
      context.onTestFinished(() => load.stop());
      for (let reload = 1; reload <= RELOADS; reload++) {
        await eventually('both workers', () => listChildren(master).length === 2);
        const previous = listChildren(master);
        await change(reload);
        await eventually('new workers', () => listChildren(master).every((pid) => !previous.includes(pid)));
        await eventually('their responses', async () => listChildren(master).includes(Number(await fetchRoot(port))));
      }
      await load.stop();
      expect(load.requestCount).toBeGreaterThan(RELOADS);
      expect(load.failures).toBe(0);
      await actor.kill('SIGTERM');
      expect(readProcess(master)?.isZombie ?? true).toBe(true);
    },
  );
});

it.for(Object.entries(SUPERVISORS))('nginx finishes an open request when %s is stopped', async ([, start], context) => {
  const { nginx } = requirePeers(context, 'nginx');
  const [directory, port] = await Promise.all([createTempDir(), freePort()]);
  const command = await SERVERS.nginx(nginx, directory, port);
  const { actor } = await start({ client, endpoint: store.endpoint, folder: directory }, command);
  await eventually('the first response', async () => (await fetchRoot(port)) !== undefined);
  // The first response shows that a worker has read the start of the second request.
  const socket = connect(port, '127.0.0.1');
  socket.write('GET / HTTP/1.1\r\nHost: a\r\n\r\nGET / HTTP/1.1\r\n');
  await once(socket, 'data');
  const rest = text(socket);
  const stopped = actor.kill('SIGTERM');
  await eventually('a closed port', async () => (await fetchRoot(port)) === undefined);
  socket.write('Host: a\r\n\r\n');
  expect(await rest).toContain('200 OK');
  await stopped;
});
