/** Runs two Consul or Roster agents as real processes with equivalent settings. The first agent is the server. */
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { TestProcess } from '../../e2e/discovery/harness.ts';
import { eventually } from '../../registrator/wait.ts';
import { freePort } from '../../support/ports.ts';
import { rosterMain } from '../../support/roster.ts';

export const DATACENTER = 'east';
export const NODES = ['h1', 'h2'] as const;
export type NodeName = (typeof NODES)[number];
export const ADDRESSES = { h1: '127.0.0.11', h2: '127.0.0.12' } as const;

const REQUEST_TIMEOUT_MS = 40_000;

export interface Agent {
  readonly node: NodeName;
  readonly dir: string;
  /** The directory of service definitions. */
  readonly servicesDir: string;
  readonly ports: Readonly<Record<'http' | 'dns' | 'serf_lan' | 'server', number>>;
}

interface AgentImplementation {
  launch(agent: Agent, peer: Agent): Promise<TestProcess>;
  /** Stops the agent without deregistering its node. */
  readonly restartSignal: NodeJS.Signals;
  readonly readyPath: string;
}

export function createConsulImplementation(binary: string): AgentImplementation {
  const launch = async ({ node, dir, servicesDir, ports }: Agent, peer: Agent): Promise<TestProcess> => {
    const config = {
      node_name: node,
      node_meta: { Rack: node },
      datacenter: DATACENTER,
      server: node === 'h1',
      bootstrap: node === 'h1',
      data_dir: join(dir, 'state'),
      bind_addr: ADDRESSES[node],
      client_addr: '127.0.0.1',
      ports: { ...ports, serf_wan: -1 },
      retry_join: [`${ADDRESSES[peer.node]}:${peer.ports.serf_lan}`],
      retry_interval: '100ms',
      disable_update_check: true,
      performance: { raft_multiplier: 1 },
      // A slow restart must not count as a node failure.
      gossip_lan: { probe_interval: '1h' },
      log_level: 'warn',
    };
    const file = join(dir, 'agent.json');
    await writeFile(file, JSON.stringify(config));
    return new TestProcess(binary, ['agent', '-config-file', file, '-config-dir', servicesDir]);
  };
  return { launch, restartSignal: 'SIGKILL', readyPath: '/v1/agent/self' };
}

export function createRosterImplementation(endpoint: string): AgentImplementation {
  const launch = async ({ node, dir, servicesDir, ports }: Agent): Promise<TestProcess> =>
    new TestProcess(process.execPath, [
      rosterMain,
      'registrator',
      '--no-docker',
      '--endpoints',
      endpoint,
      '--layout',
      'json',
      '--hostname',
      node,
      '--ip',
      ADDRESSES[node],
      '--allow-loopback',
      '--node-meta',
      `Rack:${node}`,
      '--datacenter',
      DATACENTER,
      ...(node === 'h1' ? ['--consul-server'] : []),
      '--state-dir',
      join(dir, 'state'),
      '--files',
      servicesDir,
      '--files-format',
      'consul',
      '--api',
      `127.0.0.1:${ports.http}`,
      '--consul-kv',
      '/kv',
      '--consul-kv-writes',
      '--dns-listen',
      `127.0.0.1:${ports.dns}`,
      '--dns-domain',
      'consul',
    ]);
  return { launch, restartSignal: 'SIGUSR2', readyPath: '/ready' };
}

export class Datacenter {
  readonly agents: Readonly<Record<NodeName, Agent>>;
  readonly #implementation: AgentImplementation;
  readonly #processes = new Map<NodeName, TestProcess>();

  private constructor(product: AgentImplementation, agents: Record<NodeName, Agent>) {
    this.#implementation = product;
    this.agents = agents;
  }

  static async create(product: AgentImplementation): Promise<Datacenter> {
    return new Datacenter(product, { h1: await createAgent('h1'), h2: await createAgent('h2') });
  }

  /** Starts the agents, or restarts them if they are running. */
  async start(nodes: readonly NodeName[] = NODES): Promise<void> {
    for (const node of nodes) {
      await this.#processes.get(node)?.kill(this.#implementation.restartSignal);
      const actor = await this.#implementation.launch(this.agents[node], this.agents[node === 'h1' ? 'h2' : 'h1']);
      actor.child.stdout!.resume();
      this.#processes.set(node, actor);
    }
    for (const node of NODES) await eventually(`${node} is ready`, () => this.#isReady(node));
  }

  async stop(): Promise<void> {
    for (const node of NODES) {
      await this.#processes.get(node)?.kill('SIGKILL');
      await rm(this.agents[node].dir, { recursive: true });
    }
  }

  fetch(node: NodeName, path: string, init?: RequestInit): Promise<Response> {
    return fetch(`http://127.0.0.1:${this.agents[node].ports.http}${path}`, {
      ...init,
      signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
    });
  }

  async #isReady(node: NodeName): Promise<boolean> {
    const { child, stderr } = this.#processes.get(node)!;
    if (child.exitCode !== null) throw new Error(`${node} has exited:\n${stderr}`);
    for (const path of [this.#implementation.readyPath, '/v1/session/list?consistent']) {
      const response = await this.fetch(node, path).catch(() => undefined);
      await response?.arrayBuffer();
      if (!response?.ok) return false;
    }
    return true;
  }
}

async function createAgent(node: NodeName): Promise<Agent> {
  const dir = await mkdtemp(join(tmpdir(), 'roster-consul-'));
  const files = join(dir, 'consul.d');
  await mkdir(files);
  const ports = { http: await freePort(), dns: await freePort(), serf_lan: await freePort(), server: await freePort() };
  return { node, dir, servicesDir: files, ports };
}
