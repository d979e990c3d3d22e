/** Starts Consul, or Roster's agent and store, so that both can serve the same Consul API requests. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { steadyPort } from './ports.ts';
import { startProgram, startRoster } from './programs.ts';
import { startServers } from './servers.ts';

const START_TIMEOUT_MS = 30_000;
const HOST = '127.0.0.1';

export interface ConsulTarget {
  readonly name: string;
  readonly port: number;
  /** Process IDs, keyed by process name. */
  readonly pids: Readonly<Record<string, number>>;
  stop(): Promise<void>;
}

/** Starts a single server that persists to disk, as in production. */
export async function startConsul(program: string, connectionsMax: number): Promise<ConsulTarget> {
  const directory = await mkdtemp(join(tmpdir(), 'roster-bench-consul-'));
  const [http, lan, wan, server] = await Promise.all([steadyPort(), steadyPort(), steadyPort(), steadyPort()]);
  const settings = {
    server: true,
    bootstrap_expect: 1,
    data_dir: join(directory, 'data'),
    disable_update_check: true,
    bind_addr: HOST,
    client_addr: HOST,
    node_name: 'bench',
    log_level: 'err',
    limits: { http_max_conns_per_client: connectionsMax },
    ports: { http, serf_lan: lan, serf_wan: wan, server, dns: -1, grpc: -1 },
  };
  await writeFile(join(directory, 'consul.json'), JSON.stringify(settings));
  const child = await startProgram(program, ['agent', '-config-file', join(directory, 'consul.json')], { quiet: true });
  const stop = async (): Promise<void> => {
    await child.stop();
    await rm(directory, { recursive: true, force: true });
  };
  return waitUntilReady({ name: 'Consul', port: http, pids: { server: child.pid }, stop });
}

export async function startAgent(): Promise<ConsulTarget> {
  const servers = await startServers('roster', 1);
  const store = servers.members[0]!;
  const port = await steadyPort();
  const flags = ['--no-docker', '--hostname', 'bench', '--ip', HOST, '--allow-loopback', '--layout', 'json'];
  const connectionFlags = ['--endpoints', `${HOST}:${store.port}`, '--api', `${HOST}:${port}`, '--log-level', 'error'];
  const child = await startRoster(['registrator', ...flags, ...connectionFlags]);
  const stop = async (): Promise<void> => {
    await child.stop();
    await servers.stop();
  };
  return waitUntilReady({ name: 'Roster', port, pids: { agent: child.pid, store: store.pid }, stop });
}

async function waitUntilReady(target: ConsulTarget): Promise<ConsulTarget> {
  const deadline = Date.now() + START_TIMEOUT_MS;
  for (;;) {
    const response = await fetch(`http://${HOST}:${target.port}/v1/catalog/services`).catch(() => undefined);
    if (response?.ok) return target;
    if (Date.now() > deadline) {
      await target.stop();
      throw new Error(`${target.name} did not start`);
    }
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}
