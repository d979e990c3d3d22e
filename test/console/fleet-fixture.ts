/**
 * Test fixture: a service whose port is stored in a key, an agent that health-checks it, and nginx and HAProxy in front
 * of it.
 */
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:http';
import { join } from 'node:path';
import { startNginx, stopNginx, TestProcess } from '../e2e/discovery/harness.ts';
import { freePort } from '../support/ports.ts';
import { type RunningCluster, rosterMain } from '../support/roster.ts';

/** The key that holds the service's listen port. */
export const LISTEN_KEY = '/config/web/listen.json';
const POLL_INTERVAL_MS = 100;

export interface FleetFixture {
  /** The port on which the agent checks the service. */
  readonly port: number;
  /** Sends a request to nginx and returns the response body. */
  fetchBody(): Promise<string>;
  stop(): Promise<void>;
}

export async function startFleet(
  cluster: RunningCluster,
  binaries: { nginx: string; haproxy: string },
): Promise<FleetFixture> {
  const proxy = await startNginx(binaries.nginx);
  const { folder, confDir } = proxy;
  const port = await freePort();
  const service = await startWebService(cluster);
  const services = join(folder, 'services');
  await mkdir(services);
  await writeFile(
    join(services, 'web.toml'),
    `[[service]]
name = "web"
ip = "127.0.0.1"
port = ${port}
reads = ["${LISTEN_KEY}"]
check = { tcp = true, interval = "200ms", fall = 1, grace = "1ms" }
`,
  );
  await addHaproxy(folder, confDir, binaries.haproxy);
  const common = ['--endpoints', cluster.endpoints.join(',')];
  const start = (...args: readonly string[]) => new TestProcess(process.execPath, [rosterMain, ...args, ...common]);
  const files = ['--no-docker', '--files', services, '--hostname', 'host-1', '--layout', 'address', '--layout', 'json'];
  const agents = [
    start('registrator', ...files),
    start('confd', '--watch', '--confdir', confDir, '--publish', 'state', '--node-name', 'web-1'),
  ];
  return {
    port,
    fetchBody: async () => (await fetch(`http://127.0.0.1:${proxy.port}`)).text(),
    async stop() {
      await Promise.all(agents.map((agent) => agent.kill('SIGKILL')));
      service.stop();
      const pid = await readFile(join(folder, 'haproxy.pid'), 'utf8').catch(() => '');
      for (const line of pid.split('\n').filter(Boolean)) process.kill(Number(line), 'SIGKILL');
      await stopNginx(proxy);
    },
  };
}

/** The backend exists only while the service has an instance, and HAProxy rejects a configuration without it. */
async function addHaproxy(directory: string, confDir: string, binary: string): Promise<void> {
  const config = join(directory, 'backends.cfg');
  const pid = join(directory, 'haproxy.pid');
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
async function startWebService(cluster: RunningCluster): Promise<{ stop(): void }> {
  let [server, port]: [Server | undefined, number] = [undefined, 0];
  const poll = async () => {
    const keyResponse = await fetch(`http://${cluster.endpoints[0]}/kv/${encodeURIComponent(LISTEN_KEY)}`).catch(
      () => undefined,
    );
    if (keyResponse?.ok !== true) return;
    const desiredPort = ((await keyResponse.json()) as { port: number }).port;
    if (desiredPort === port) return;
    port = desiredPort;
    server?.close();
    server?.closeAllConnections();
    server = createServer((_, response) => void response.end('web')).listen(port, '127.0.0.1');
  };
  const timer = setInterval(() => void poll(), POLL_INTERVAL_MS);
  return {
    stop() {
      clearInterval(timer);
      server?.close();
      server?.closeAllConnections();
    },
  };
}
