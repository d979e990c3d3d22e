/** Test fixture: an agent with its HTTP API enabled. */

import { Hono } from 'hono';
import { Client } from '../../../../client/index.ts';
import { NodeReporter } from '../../../../client/presence/node-reporter.ts';
import type { ListenAddress } from '../../../../lib/http/address.ts';
import { startAgent } from '../../../../registrator/agent/agent.ts';
import type { AgentOptions } from '../../../../registrator/agent/agent-options.ts';
import { Catalog } from '../../../../registrator/catalog/catalog.ts';
import { NodeDirectory } from '../../../../registrator/catalog/nodes.ts';
import { serveApi } from '../../../../registrator/serve/api-server.ts';
import { CallerCache } from '../../../../registrator/serve/consul/access/callers.ts';
import { createLocalChecks } from '../../../../registrator/serve/consul/agent/local-checks.ts';
import { createMemberLister } from '../../../../registrator/serve/consul/catalog/access.ts';
import { createCatalogRoutes } from '../../../../registrator/serve/consul/catalog/routes.ts';
import { createExternalRoutes } from '../../../../registrator/serve/consul/external/routes.ts';
import { createRouteGuard } from '../../../../registrator/serve/consul/guard.ts';
import { openKv } from '../../../../registrator/serve/consul/kv/open.ts';
import { BlockingQueryLimiter } from '../../../../registrator/serve/consul/protocol/blocking-query-limiter.ts';
import { createLeaderCheck } from '../../../../registrator/serve/consul/protocol/quorum.ts';
import { createApiSources } from '../../../../registrator/sources/api/sources.ts';
import { createRecordingLog } from '../../store.ts';

export interface ApiAgentOptions extends Partial<Omit<AgentOptions, 'api'>> {
  /** One or more endpoints, comma-separated. */
  endpoint: string;
  /** The agent's credentials, as `NAME:PASSWORD`. */
  user?: string;
  api?: ListenAddress;
  stateDir?: string;
  dnsAddress?: { host: string; port: number };
  allowCommands?: boolean;
  /** Serve services from all hosts, using the `json` layout. */
  enableDiscovery?: boolean;
  /** Serve the keys under this prefix as Consul's KV store. */
  kv?: string;
  /** Whether anonymous clients can write to the KV store. Defaults to true. */
  allowKvWrites?: boolean;
}

export async function startApiAgent(options: ApiAgentOptions) {
  const {
    endpoint,
    user: login = '',
    api = { host: '127.0.0.1', port: 0 },
    stateDir,
    dnsAddress,
    allowCommands = false,
    enableDiscovery,
    kv: prefix,
    allowKvWrites: anyoneWrites = true,
    ...rest
  } = options;
  const [user, password] = login.split(':');
  const endpoints = endpoint.split(',');
  const client = new Client({ endpoints, ...(user && { user, password: password! }) });
  const log = createRecordingLog();
  const sources = createApiSources(stateDir, allowCommands);
  const node = rest.hostname ?? 'h1';
  const reporter = enableDiscovery ? new NodeReporter(client, { node, role: 'agent', identity: '', log }) : undefined;
  const agent = await startAgent(
    {
      hostname: 'h1',
      address: [{ kind: 'ip', ip: '10.0.0.7' }],
      coalesceMs: 0,
      ...rest,
      stateDir,
      api: sources,
    },
    { client, log, reporter },
  );
  const catalog = enableDiscovery ? new Catalog(client, '/catalog/', log) : undefined;
  const nodes = catalog && new NodeDirectory(catalog, { client, local: agent.node, log });
  if (reporter !== undefined) agent.node.reportTo(reporter);
  const connect = (credentials: object) => new Client({ endpoints, ...credentials });
  const callers = new CallerCache(client, { connect, requireToken: false, hasCredentials: login !== '' });
  callers.start();
  const { layouts = [] } = rest;
  const waits = new BlockingQueryLimiter();
  const kv =
    prefix === undefined
      ? undefined
      : openKv(client, {
          prefix,
          node,
          allowAnonymousWrites: anyoneWrites,
          callers,
          log,
          waits,
          checks: createLocalChecks(sources),
        });
  const extraRoutes = new Hono();
  const parts = catalog && nodes && { catalog, nodes, waits, callers };
  const listMembers = parts && createMemberLister(parts);
  if (parts !== undefined) extraRoutes.route('/', createCatalogRoutes(parts));
  if (parts !== undefined) extraRoutes.route('/', createExternalRoutes({ ...parts, client, layouts, log }));
  if (kv !== undefined) extraRoutes.route('/', kv.routes);
  const guard = createRouteGuard({ agent, sources, callers, client, layouts, catalogRoot: catalog?.root });
  const hasLeader = createLeaderCheck(agent, client, layouts);
  const http = await serveApi(agent, sources, api, extraRoutes, {
    datacenter: rest.datacenter,
    waits,
    guard,
    hasLeader,
    listMembers,
    dnsAddress,
  });
  const url = `http://127.0.0.1:${http.port}`;
  return {
    agent,
    log,
    url,
    /** Sends a request. A non-string body is encoded as JSON. */
    async ask(method: string, path: string, body?: unknown, headers: Record<string, string> = {}) {
      const bodyInit = body === undefined ? {} : { body: typeof body === 'string' ? body : JSON.stringify(body) };
      const response = await fetch(`${url}${path}`, { method, headers, ...bodyInit });
      return { status: response.status, text: await response.text() };
    },
    async stop(policy: Parameters<typeof agent.close>[0] = { kind: 'release' }) {
      await http.close();
      await catalog?.close();
      await nodes?.close();
      await kv?.close();
      callers.close();
      await agent.close(policy);
      client.close();
    },
  };
}
