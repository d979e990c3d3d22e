/**
 * Test fixture: a service whose port is stored in a key, an agent that health-checks it, and nginx and HAProxy in front
 * of it.
 */
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:http';
import { join } from 'node:path';
import { Actor, startNginx, stopNginx } from '../e2e/discovery/stage.ts';
import { freePort } from '../support/ports.ts';
import { type RunningCluster, rosterMain } from '../support/roster.ts';

/** The key that holds the service's listen port. */
export const LISTEN = '/config/web/listen.json';
const ASK_MS = 100;

export interface FleetStage {
  /** The port on which the agent checks the service. */
  readonly port: number;
  /** Sends a request to nginx and returns the response body. */
  ask(): Promise<string>;
  stop(): Promise<void>;
}

export async function startFleet(
  cluster: RunningCluster,
  programs: { nginx: string; haproxy: string },
): Promise<FleetStage> {
  const proxy = await startNginx(programs.nginx);
  const { folder, confDir } = proxy;
  const port = await freePort();
  const service = await followKey(cluster);
  const services = join(folder, 'services');
  await mkdir(services);
  await writeFile(
    join(services, 'web.toml'),
    `[[service]]
name = "web"
ip = "127.0.0.1"
port = ${port}
reads = ["${LISTEN}"]
check = { tcp = true, interval = "200ms", fall = 1, grace = "1ms" }
`,
  );
  await addHaproxy(folder, confDir, programs.haproxy);
  const common = ['--endpoints', cluster.endpoints.join(',')];
  const start = (...args: readonly string[]) => new Actor(process.execPath, [rosterMain, ...args, ...common]);
  const files = ['--no-docker', '--files', services, '--hostname', 'host-1', '--layout', 'address', '--layout', 'json'];
  const agents = [
    start('registrator', ...files),
    start('confd', '--watch', '--confdir', confDir, '--publish', 'state', '--node-name', 'web-1'),
  ];
  return {
    port,
    ask: async () => (await fetch(`http://127.0.0.1:${proxy.port}`)).text(),
    async stop() {
      await Promise.all(agents.map((agent) => agent.end('SIGKILL')));
      service.stop();
      const pid = await readFile(join(folder, 'haproxy.pid'), 'utf8').catch(() => '');
      for (const each of pid.split('\n').filter(Boolean)) process.kill(Number(each), 'SIGKILL');
      await stopNginx(proxy);
    },
  };
}

/** The backend exists only while the service has an instance, and HAProxy rejects a configuration without it. */
async function addHaproxy(folder: string, confDir: string, binary: string): Promise<void> {
  const config = join(folder, 'backends.cfg');
  const pid = join(folder, 'haproxy.pid');
  await writeFile(
    join(confDir, 'templates/backends.hbs'),
    `defaults
  mode http
  timeout connect 1s
  timeout client 1s
  timeout server 1s
frontend all
  bind 127.0.0.1:${await freePort()}
  default_backend web
{{#gets "/services/web/*"}}backend web
  server web {{value}}
{{/gets}}
`,
  );
  await writeFile(
    join(confDir, 'conf.d/backends.toml'),
    `[template]
src = "backends.hbs"
dest = "${config}"
keys = ["/services/web"]
check_cmd = "${binary} -c -q -f {{src}}"
reload_cmd = "${binary} -D -f ${config} -p ${pid} -sf $(cat ${pid} 2>/dev/null)"
`,
  );
}

/** Starts a web server that moves to a new port whenever the listen key changes. */
async function followKey(cluster: RunningCluster): Promise<{ stop(): void }> {
  let [server, port]: [Server | undefined, number] = [undefined, 0];
  const look = async () => {
    const answer = await fetch(`http://${cluster.endpoints[0]}/kv/${encodeURIComponent(LISTEN)}`).catch(
      () => undefined,
    );
    if (answer?.ok !== true) return;
    const wanted = ((await answer.json()) as { port: number }).port;
    if (wanted === port) return;
    port = wanted;
    server?.close();
    server?.closeAllConnections();
    server = createServer((_, response) => void response.end('web')).listen(port, '127.0.0.1');
  };
  const timer = setInterval(() => void look(), ASK_MS);
  return {
    stop() {
      clearInterval(timer);
      server?.close();
      server?.closeAllConnections();
    },
  };
}
