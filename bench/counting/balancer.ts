/** Starts a renderer with a built-in template. The renderer runs the proxy. */
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { TRIAL_DIRECTORY } from '../routes/trial.ts';
import { steadyPort } from '../support/ports.ts';
import { startRoster } from '../support/programs.ts';
import type { CountingTrial } from './trial.ts';

export interface Balancer {
  readonly port: number;
  readonly metricsPort: number;
  readonly rendererPid: number;
}

export async function startBalancer(
  { proxy, hasAccessLog }: CountingTrial,
  endpoint: string,
  counts: boolean,
): Promise<Balancer> {
  const name = counts ? 'counted' : 'plain';
  const directory = join(TRIAL_DIRECTORY, name);
  const [dest, main] = [join(directory, 'Caddyfile'), join(directory, 'main.conf')];
  const [port, metricsPort] = [await steadyPort(), await steadyPort()];
  const commands = {
    nginx: ['nginx', '-e', 'stderr', '-p', directory, '-c', main],
    haproxy: ['haproxy', '-db', '-f', dest],
    caddy: ['env', `CADDY_ADMIN=unix/${directory}/admin.sock`, 'caddy', 'run', '--config', dest],
  };
  const fields = {
    src: 'routes.tmpl',
    dest,
    proxy,
    proxy_http_port: port,
    proxy_https_port: await steadyPort(),
    proxy_access_log: hasAccessLog,
    exec_cmd: commands[proxy],
    counts_file: counts ? join(directory, 'counts') : '',
    ...(counts && proxy === 'haproxy' && { haproxy_socket: join(directory, 'admin.sock') }),
  };
  // HAProxy's default socket is in the last one.
  for (const path of ['conf.d', 'templates', '../haproxy']) await mkdir(join(directory, path), { recursive: true });
  const lines = Object.entries(fields).map(([field, value]) => `${field} = ${JSON.stringify(value)}\n`);
  await writeFile(join(directory, 'conf.d/routes.toml'), `[template]\n${lines.join('')}`);
  const tempPaths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((each) => `${each}_temp_path ${each};`);
  await writeFile(
    main,
    `daemon off; pid pid; events {} http { access_log off; ${tempPaths.join(' ')} include ${dest}; }`,
  );
  const args = ['confd', '--watch', '--publish', 'state', '--endpoints', endpoint, '--allow-loopback'];
  args.push('--node-name', name, '--confdir', directory, '--state-dir', join(directory, 'state'));
  const { pid } = await startRoster([...args, '--listen', `127.0.0.1:${metricsPort}`], { quiet: true });
  return { port, metricsPort, rendererPid: pid };
}
