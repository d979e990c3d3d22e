/** Agents for `roster dev`. The local host's agent also serves the Consul API. */
import { hostname } from 'node:os';
import { Client } from '../../client/etcd/client.ts';
import { NodeReporter } from '../../client/presence/node-reporter.ts';
import type { Credentials } from '../../client/transport/login.ts';
import { silentLogger } from '../../lib/log/log.ts';
import { type RunningAgent, startAgent } from '../../registrator/agent/agent.ts';
import type { AgentOptions } from '../../registrator/agent/agent-options.ts';
import { OverrideWatch } from '../../registrator/agent/overrides.ts';
import { createApiSourcesFromFlags } from '../../registrator/cli/flags/api-flags.ts';
import { openServers } from '../../registrator/cli/startup/open-servers.ts';
import { parseLayout } from '../../registrator/layouts/layouts.ts';
import type { ServiceChange } from '../../registrator/service/service.ts';

/** The `json` layout carries tags and health; the template reads the `address` layout. */
const LAYOUTS = ['json', 'address'];
/** The prefix that Consul clients see as `kv/`. */
const CONSUL_KV_PREFIX = '/config';

export interface DemoAgentOptions {
  /** The store's URL. */
  readonly url: string;
  readonly client: Client;
  /** The directory of service definitions. */
  readonly files: string;
  readonly apiPort: number;
  readonly onChange: (change: ServiceChange) => void;
}

type DemoAgent = Pick<RunningAgent, 'ready' | 'close'>;

/** Starts an agent for a simulated host and registers the services defined in the `files` directory. */
export async function startSampleAgent(client: Client, host: string, files: string): Promise<DemoAgent> {
  const { agent, close } = await startWithOverrides(client, {
    hostname: host,
    files,
    layouts: LAYOUTS.map(parseLayout),
  });
  return { ready: agent.ready, close };
}

/** Starts an agent that watches overrides, which the console uses to drain an instance or change its weight. */
async function startWithOverrides(client: Client, settings: AgentOptions) {
  const reporter = new NodeReporter(client, {
    node: settings.hostname,
    role: 'agent',
    identity: '',
    log: silentLogger,
  });
  const agent = await startAgent(settings, { client, reporter });
  const overrides = new OverrideWatch(client, agent, silentLogger);
  const close = async (): Promise<void> => {
    await overrides.close();
    await agent.close();
  };
  return { agent, close };
}

/** Rejects if the API port is in use. */
export async function startDemoAgent(options: DemoAgentOptions): Promise<DemoAgent> {
  const { url, client, files, apiPort, onChange } = options;
  const flags = {
    api: [{ host: '127.0.0.1', port: apiPort }],
    layout: LAYOUTS,
    consulKv: CONSUL_KV_PREFIX,
    consulKvWrites: true,
    dnsDomain: 'roster',
  };
  const api = createApiSourcesFromFlags(flags)!;
  const layouts = LAYOUTS.map(parseLayout);
  const settings = { hostname: hostname(), files, layouts, onChange, api };
  const { agent, close: closeAgent } = await startWithOverrides(client, settings);
  const connect = (credentials: Credentials) => new Client({ endpoints: [url], ...credentials });
  const parts = { agent, api, store: client, connect, hasCredentials: false, log: silentLogger };
  const closeServers = await openServers(flags, settings, parts).catch(async (error) => {
    await closeAgent();
    throw error;
  });
  const close = async (): Promise<void> => {
    await closeServers();
    await closeAgent();
  };
  return { ready: agent.ready, close };
}
