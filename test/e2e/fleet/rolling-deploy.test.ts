/** A scripted deploy of 20 instances while requests flow through real nginx and HAProxy processes. */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer, get, type Server } from 'node:http';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { eventually } from '../../registrator/wait.ts';
import { startEmbedded } from '../../support/embedded.ts';
import { requirePeers } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';
import { rosterctlMain } from '../../support/roster.ts';
import { TIER } from '../../support/tier.ts';
import { TestDeployment } from './deployment.ts';

const INSTANCES = 20;
/** Each node takes two seconds, because a renderer publishes at most once a second. */
const NODES = TIER === 'soak' ? INSTANCES : 4;
/** The instances of a node stay down for this many requests. */
const DOWNTIME_REQUESTS = 100;

const SCRIPT = `set -e
for node in $NODES; do
  rosterctl service drain web --node "$node" -m deploy --min-remaining 2 --wait
  ssh "$node" systemctl restart web
  rosterctl service resume web --node "$node"
  rosterctl service wait web --healthy ${INSTANCES} --rendered --timeout 2m
done`;

const nginxTemplate = (port: number) => `events {}
http {
  access_log off;
  upstream web {
    server 127.0.0.1:1 down;
{{- range service "web"}}
    server {{.Endpoint}};
{{- end}}
  }
  server { listen 127.0.0.1:${port}; location / { proxy_pass http://web; } }
}
`;

/** Retries are disabled because they would mask requests sent to a stopped instance. */
const haproxyTemplate = (port: number, socket: string) => `global
  stats socket ${socket} mode 600 level admin
defaults
  mode http
  retries 0
  option http-server-close
  timeout connect 10s
  timeout client 30s
  timeout server 30s
frontend http
  bind 127.0.0.1:${port}
  default_backend web
backend web
  balance roundrobin
{{- range service "web"}}
  server {{haproxyName .ID}} {{.Endpoint}}
{{- end}}
`;

async function listen(port: number, handler: (path: string) => string | Promise<string>): Promise<Server> {
  const server = createServer((request, response) => {
    void Promise.resolve(handler(request.url!)).then((body) => response.end(body));
  });
  await once(server.listen(port, '127.0.0.1'), 'listening');
  return server;
}

function request(port: number): Promise<string> {
  return new Promise((resolve) => {
    get({ host: '127.0.0.1', port, agent: false }, (response) => {
      response.toArray().then(
        (chunks) => resolve(response.statusCode === 200 ? chunks.join('') : `status ${response.statusCode}`),
        (error: Error) => resolve(error.message),
      );
    }).on('error', (error) => resolve(error.message));
  });
}

it('a rolling deploy with drain --wait and wait --rendered drops no requests', async (context) => {
  const { nginx, haproxy } = requirePeers(context, 'nginx', 'haproxy');
  const store = await startEmbedded();
  const deployment = new TestDeployment(store.endpoint);
  const servers = new Map<number, Server>();
  const proxies: ChildProcess[] = [];
  const traffic = new AbortController();
  try {
    const nodes = new Map<string, number[]>();
    for (let i = 0; i < INSTANCES; i++) {
      const [node, port] = [`app-${i % NODES}`, await freePort()];
      nodes.set(node, [...(nodes.get(node) ?? []), port]);
      servers.set(port, await listen(port, () => 'old'));
    }
    await Promise.all(
      [...nodes].map(([node, ports]) =>
        deployment.startAgent(
          node,
          ports.map((port) => ({ name: 'web', port })),
        ),
      ),
    );

    const [nginxPort, haproxyPort, controlPort] = [await freePort(), await freePort(), await freePort()];
    const { directory } = deployment;
    const startRenderer = (name: string, template: string, signal: string, extraSettings = '') => {
      deployment.write(`${name}/templates/web.tmpl`, template);
      const reload = `kill -${signal} $(cat ${directory}/${name}.proxy)`;
      deployment.write(
        `${name}/conf.d/web.toml`,
        `[template]\nsrc = "web.tmpl"\ndest = "${directory}/${name}.conf"\nreload_cmd = "${reload}"\n${extraSettings}`,
      );
      return deployment.startRenderer(name);
    };
    await Promise.all([
      startRenderer(
        'nginx',
        nginxTemplate(nginxPort),
        'HUP',
        `confirm_reload = "nginx"\nnginx_pid_file = "${directory}/nginx.pid"`,
      ),
      startRenderer(
        'haproxy',
        haproxyTemplate(haproxyPort, `${directory}/admin.sock`),
        'USR2',
        `haproxy_socket = "${directory}/admin.sock"\nconfirm_reload = "haproxy"`,
      ),
    ]);
    await deployment.waitForOutput('service explain web', /haproxy: reload: .*nginx: reload: /s);
    const start = async (name: string, port: number, program: string, args: string[]) => {
      const proxy = spawn(program, args, { stdio: 'ignore' });
      proxies.push(proxy);
      await eventually(name, async () => (await request(port)) === 'old');
      deployment.write(`${name}.proxy`, String(proxy.pid));
    };
    await start('nginx', nginxPort, nginx, [
      '-p',
      directory,
      '-e',
      'error.log',
      '-g',
      'daemon off; pid nginx.pid;',
      '-c',
      `${directory}/nginx.conf`,
    ]);
    await start('haproxy', haproxyPort, haproxy, ['-W', '-db', '-f', `${directory}/haproxy.conf`]);
    await deployment.waitForOutput('service explain web', /haproxy: up to date\n.*nginx: up to date/);

    let requests = 0;
    const failures: string[] = [];
    const clients = [nginxPort, haproxyPort].map(async (port) => {
      while (!traffic.signal.aborted) {
        const body = await request(port);
        if (body !== 'old' && body !== 'new') failures.push(`${port === nginxPort ? 'nginx' : 'HAProxy'}: ${body}`);
        requests++;
      }
    });
    const restart = async (path: string): Promise<string> => {
      const ports = nodes.get(path.slice(1))!;
      const files = deployment.read('nginx.conf') + deployment.read('haproxy.conf');
      for (const port of ports) if (files.includes(`127.0.0.1:${port}`)) failures.push(`${port} is still in a file`);
      await Promise.all(ports.map((port) => once(servers.get(port)!.close(), 'close')));
      const targetCount = requests + DOWNTIME_REQUESTS;
      await eventually('requests during the restart', () => requests >= targetCount);
      for (const port of ports) servers.set(port, await listen(port, () => 'new'));
      return '';
    };
    servers.set(controlPort, await listen(controlPort, restart));

    const tools = `rosterctl() { "${process.execPath}" "${rosterctlMain}" --endpoints ${store.endpoint} "$@"; }
ssh() { "${process.execPath}" -e 'fetch(process.argv[1]).then((response) => response.text())' "http://127.0.0.1:${controlPort}/$1"; }`;
    const env = { PATH: process.env.PATH, NODES: [...nodes.keys()].join(' ') };
    await promisify(execFile)('bash', ['-c', `${tools}\n${SCRIPT}`], { env, signal: context.signal });
    traffic.abort();
    await Promise.all(clients);
    expect(failures).toEqual([]);
    expect(requests).toBeGreaterThan(NODES * DOWNTIME_REQUESTS);
    expect([await request(nginxPort), await request(haproxyPort)]).toEqual(['new', 'new']);
  } finally {
    traffic.abort();
    await Promise.all(proxies.flatMap((proxy) => (proxy.kill() ? once(proxy, 'exit') : [])));
    await deployment.close();
    for (const server of servers.values()) server.close();
    await store.stop();
  }
});
