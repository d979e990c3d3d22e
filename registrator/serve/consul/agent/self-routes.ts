/** Routes that describe the agent's own node, the other members and the leader. */
import { Hono } from 'hono';
import { ROSTER_VERSION } from '../../../../core/util/roster-version.ts';
import { type CatalogNode, deriveNodeId } from '../../../../model/fleet/catalog-node.ts';
import { SERVER_PORT, sortBy } from '../../../../model/fleet/consul-entries.ts';
import { formatDefaultMaintenanceReason } from '../../../../model/services/consul-view.ts';
import { formatEndpoint } from '../../../../model/services/instance.ts';
import type { RunningAgent } from '../../../agent/agent.ts';
import { waitForStore } from '../../../agent/store-wait.ts';
import { getDatacenter } from '../protocol/datacenter.ts';
import { rejectOtherDatacenter } from '../protocol/query.ts';
import { consulJson } from '../protocol/views.ts';
import { type AgentRouteDeps, type DnsAddress, readEnableParam, readReason } from './route-helpers.ts';

/** Clients use this version for feature detection. */
const CONSUL_VERSION = '1.20.0';
const SERF_STATUS = { alive: 1, failed: 4 } as const;

type Member = Pick<CatalogNode, 'name' | 'address' | 'isServer' | 'isAlive'>;

export function createSelfRoutes({ agent, hasLeader, listMembers, hostChecks, dnsAddress }: AgentRouteDeps): Hono {
  const app = new Hono();
  app.use('/status/*', (context, next) => {
    rejectOtherDatacenter(context);
    return next();
  });
  app.get('/status/leader', async (context) =>
    consulJson(context, (await hasLeader()) ? `127.0.0.1:${SERVER_PORT}` : ''),
  );
  app.get('/status/peers', (context) => consulJson(context, [`127.0.0.1:${SERVER_PORT}`]));
  app.get('/agent/self', (context) => consulJson(context, toSelfView(agent, getDatacenter(context), dnsAddress)));
  app.get('/agent/members', async (context) => {
    const members: readonly Member[] = (await listMembers?.(context)) ?? [toLocalMember(agent)];
    const views = sortBy(members, ({ name }) => name).map((member) => toMemberView(member, getDatacenter(context)));
    return consulJson(context, views);
  });
  app.put('/agent/maintenance', async (context) => {
    await hostChecks.setMaintenance(
      readEnableParam(context),
      readReason(context) || formatDefaultMaintenanceReason('node'),
    );
    await waitForStore(agent);
    return context.body(null);
  });
  return app;
}

function toLocalMember({ node: { name, details } }: RunningAgent): Member {
  return { name, address: details.address ?? '127.0.0.1', isServer: details.isServer ?? false, isAlive: true };
}

function toSelfView(agent: RunningAgent, datacenter: string, dns: DnsAddress | undefined): object {
  const member = toLocalMember(agent);
  return {
    Config: {
      Datacenter: datacenter,
      PrimaryDatacenter: datacenter,
      NodeName: member.name,
      NodeID: deriveNodeId(member.name),
      Revision: '',
      Server: member.isServer,
      Version: CONSUL_VERSION,
    },
    Member: toMemberView(member, datacenter),
    Meta: agent.node.details.meta,
    Coord: null,
    // Nomad uses these fields for feature detection. As in Consul, -1 means that a port is disabled.
    DebugConfig: {
      DNSPort: dns?.port ?? -1,
      DNSAddrs:
        dns === undefined
          ? []
          : ['tcp', 'udp'].map((scheme) => `${scheme}://${formatEndpoint({ ip: dns.host, port: dns.port })}`),
      ConnectEnabled: false,
      GRPCPort: -1,
      GRPCTLSPort: -1,
    },
    // `consul info` prints these.
    Stats: {
      agent: { services: String(agent.services().size) },
      build: { prerelease: '', revision: '', version: CONSUL_VERSION },
      consul: { server: String(member.isServer) },
      roster: { version: ROSTER_VERSION },
    },
  };
}

function toMemberView({ name, address, isServer, isAlive }: Member, datacenter: string): object {
  return {
    Name: name,
    Addr: address,
    Port: 8301,
    Tags: {
      acls: '0',
      build: `${CONSUL_VERSION}:`,
      dc: datacenter,
      id: deriveNodeId(name),
      ...(isServer ? { port: String(SERVER_PORT), role: 'consul' } : { role: 'node' }),
      segment: '',
      vsn: '2',
      vsn_max: '3',
      vsn_min: '2',
    },
    Status: isAlive ? SERF_STATUS.alive : SERF_STATUS.failed,
    ProtocolMin: 1,
    ProtocolMax: 5,
    ProtocolCur: 2,
    DelegateMin: 2,
    DelegateMax: 5,
    DelegateCur: 4,
  };
}
