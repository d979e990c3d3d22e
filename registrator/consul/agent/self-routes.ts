/** Who this agent is: its node, its leader, and the maintenance of the node. */

import { Hono } from 'hono';
import { defaultReason } from '../../../model/services/consul-view.ts';
import type { Registrations } from '../../api/registrations.ts';
import { consulJson, DATACENTER, nodeId } from '../views.ts';
import { type AgentParts, readReason, readSwitch } from './parts.ts';

/** Clients compare this with the releases that introduced a feature. */
const CONSUL_VERSION = '1.20.0';
/** Port of Consul's servers. Clients only show it. */
const SERVER_PORT = 8300;

export function selfRoutes({ hasLeader, registrations, hostChecks }: AgentParts): Hono {
  const app = new Hono();
  app.get('/status/leader', async (context) =>
    consulJson(context, (await hasLeader()) ? `127.0.0.1:${SERVER_PORT}` : ''),
  );
  app.get('/status/peers', (context) => consulJson(context, [`127.0.0.1:${SERVER_PORT}`]));
  app.get('/agent/self', (context) => consulJson(context, self(registrations)));
  app.get('/agent/members', (context) => consulJson(context, [member(registrations)]));
  app.put('/agent/maintenance', async (context) => {
    await hostChecks.maintain(readSwitch(context), readReason(context) || defaultReason('node'));
    return context.body(null);
  });
  return app;
}

function self(registrations: Registrations): object {
  const { hostname } = registrations;
  return {
    Config: {
      Datacenter: DATACENTER,
      PrimaryDatacenter: DATACENTER,
      NodeName: hostname,
      NodeID: nodeId(hostname),
      Revision: '',
      Server: false,
      Version: CONSUL_VERSION,
    },
    Member: member(registrations),
    Meta: {},
    Coord: null,
    DebugConfig: {},
    Stats: {},
  };
}

function member({ hostname, address }: Registrations): object {
  return {
    Name: hostname,
    Addr: address ?? '127.0.0.1',
    Port: 8301,
    Tags: {
      acls: '0',
      build: `${CONSUL_VERSION}:`,
      dc: DATACENTER,
      id: nodeId(hostname),
      role: 'node',
      segment: '',
      vsn: '2',
      vsn_max: '3',
      vsn_min: '2',
    },
    Status: 1,
    ProtocolMin: 1,
    ProtocolMax: 5,
    ProtocolCur: 2,
    DelegateMin: 2,
    DelegateMax: 5,
    DelegateCur: 4,
  };
}
