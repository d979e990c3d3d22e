/** Runs a member, a gRPC proxy, an agent and a renderer on loopback ports, and observes their routes and metrics. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { atExit } from '../../../e2e/cluster/at-exit.ts';
import { freePort } from '../../../support/ports.ts';
import { createRunner, findProgram } from './build.ts';
import { observeMetrics, observeRoutes } from './listeners.ts';

const START_TIMEOUT_MS = 60_000;
const POLL_INTERVAL_MS = 50;
const HOOKS = pathToFileURL('test/compatibility/surface/observers/route-hooks.mjs');
const REGISTER_HOOKS = `data:text/javascript,import { register } from 'node:module'; register('${HOOKS.href}');`;

/** A metric has labels only once it has samples, so the agent gets a service and the renderer a template. */
const FILES = {
  'services/web.toml': 'name = "web"\nport = 8080\n',
  'confd/conf.d/app.toml': '[template]\nsrc = "app.tmpl"\ndest = "app.conf"\nkeys = ["/app"]\n',
  'confd/templates/app.tmpl': '{{getv "/app/port"}}\n',
};

export async function observeDaemons(build: string): Promise<string[]> {
  const daemons = new Daemons(build);
  try {
    const member = await startMember(daemons);
    await createRunner(build)('rosterctl', ['--endpoints', member, 'put', '/app/port', '8080']);
    const entries = [
      ...(await observeProxy(daemons, member)),
      ...(await observeAgent(daemons, member)),
      ...(await observeRenderer(daemons, member)),
    ];
    return [...entries, ...(await observeRoutes('server', member)), ...(await observeMetrics('server', member))];
  } finally {
    await daemons.stop();
  }
}

async function startMember(daemons: Daemons): Promise<string> {
  const [client, peer] = [await findAddress(), await findAddress()];
  await daemons.start(['serve'], `${client}/health`, {
    '--data-dir': 'data',
    '--listen-client-urls': `http://${client}`,
    '--advertise-client-urls': `http://${client}`,
    '--listen-peer-urls': `http://${peer}`,
    '--initial-advertise-peer-urls': `http://${peer}`,
    '--initial-cluster': `default=http://${peer}`,
    '--metrics': 'extensive',
  });
  // The cluster version is a metric label, and the leader decides it after its election.
  await waitUntil(
    async () => /"etcdcluster": ?"\d/.test((await read(`${client}/version`)) ?? ''),
    () => 'no cluster version',
  );
  return client;
}

async function observeProxy(daemons: Daemons, member: string): Promise<string[]> {
  const address = await findAddress();
  await daemons.start(['grpc-proxy', 'start'], `${address}/health`, {
    '--endpoints': member,
    '--listen-addr': address,
    '--advertise-client-url': address,
  });
  return [...(await observeRoutes('grpc-proxy', address)), ...(await observeMetrics('grpc-proxy', address))];
}

async function observeAgent(daemons: Daemons, member: string): Promise<string[]> {
  const [listen, api] = [await findAddress(), await findAddress()];
  await daemons.start(['registrator'], `${api}/ready`, {
    '--endpoints': member,
    '--no-docker': true,
    '--files': 'services',
    '--state-dir': 'agent',
    '--ip': '127.0.0.1',
    '--allow-loopback': true,
    '--listen': listen,
    '--api': api,
    '--consul-kv': '/consul/',
    '--dns-listen': await findAddress(),
    '--xds-listen': await findAddress(),
  });
  return [
    ...(await observeRoutes('agent', listen)),
    ...(await observeRoutes('agent-api', api)),
    ...(await observeMetrics('agent', listen)),
  ];
}

async function observeRenderer(daemons: Daemons, member: string): Promise<string[]> {
  const listen = await findAddress();
  await daemons.start(['confd'], `${listen}/ready`, {
    '--endpoints': member,
    '--confdir': 'confd',
    '--watch': true,
    '--listen': listen,
  });
  return observeMetrics('renderer', listen);
}

async function findAddress(): Promise<string> {
  return `127.0.0.1:${await freePort()}`;
}

class Daemons {
  readonly #build: string;
  readonly #directory = mkdtempSync(join(tmpdir(), 'roster-surface-'));
  readonly #stops: (() => Promise<void>)[] = [];

  constructor(build: string) {
    this.#build = build;
    for (const [path, text] of Object.entries(FILES)) {
      mkdirSync(dirname(join(this.#directory, path)), { recursive: true });
      writeFileSync(join(this.#directory, path), text);
    }
  }

  /** Resolves once a request for `readyUrl` succeeds. */
  async start(words: [string, ...string[]], readyUrl: string, flags: Record<string, string | true>): Promise<void> {
    const args = [
      ...words,
      ...Object.entries(flags).flatMap(([flag, value]) => (value === true ? [flag] : [flag, value])),
    ];
    const child = spawn(process.execPath, ['--import', REGISTER_HOOKS, findProgram(this.#build, 'roster'), ...args], {
      cwd: this.#directory,
      env: { HOME: this.#directory },
      stdio: ['ignore', 'ignore', 'pipe'],
    });
    const closed = once(child, 'close');
    const unregister = atExit(() => child.kill('SIGKILL'));
    this.#stops.push(async () => {
      child.kill('SIGKILL');
      await closed;
      unregister();
    });
    let log = '';
    child.stderr.on('data', (chunk: Buffer) => {
      log += chunk.toString();
    });
    const describeFailure = () => `roster ${words[0]} did not start:\n${log}`;
    await waitUntil(async () => child.exitCode !== null || (await read(readyUrl)) !== undefined, describeFailure);
    if (child.exitCode !== null) throw new Error(describeFailure());
  }

  async stop(): Promise<void> {
    await Promise.all(this.#stops.map((stop) => stop()));
    rmSync(this.#directory, { recursive: true, force: true });
  }
}

async function waitUntil(condition: () => Promise<boolean>, describeFailure: () => string): Promise<void> {
  const deadline = Date.now() + START_TIMEOUT_MS;
  while (!(await condition())) {
    if (Date.now() > deadline) throw new Error(describeFailure());
    await sleep(POLL_INTERVAL_MS);
  }
}

/** Resolves with `undefined` if the request fails. */
async function read(url: string): Promise<string | undefined> {
  try {
    const response = await fetch(`http://${url}`, { signal: AbortSignal.timeout(START_TIMEOUT_MS) });
    const body = await response.text();
    return response.ok ? body : undefined;
  } catch {
    return undefined;
  }
}
