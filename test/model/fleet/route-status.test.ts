import { expect, it } from 'vitest';
import { buildNodeStatus, type NodeState, type NodeStatus } from '../../../model/fleet/node-status.ts';
import { buildRouteStatuses } from '../../../model/fleet/route-status.ts';
import { EMPTY_RECORD } from './keys.ts';

function buildBalancer(name: string, state: NodeState): NodeStatus {
  const record = { ...EMPTY_RECORD, role: 'renderer', certificateGroup: 'default' } as const;
  return { ...buildNodeStatus(name, [], []), processes: [{ ...record, process: 'r', key: '', lease: '1', state }] };
}

it("names an unreachable load balancer for a team that reads only its service's verdicts", () => {
  const route = 'shop.example.com';
  const address = { ip: '10.0.0.1', port: 80, protocol: 'tcp' } as const;
  const instance = {
    name: 'shop',
    id: '1',
    ...address,
    state: 'up',
    weight: 1,
    tags: [],
    attrs: {},
    addresses: {},
    routes: [route],
  } as const;
  const [status] = buildRouteStatuses({
    services: [],
    nodes: [buildBalancer('lb-1', 'unreachable'), buildBalancer('lb-2', 'alive')],
    records: [{ layout: 'json', instance, created: 1 }],
    files: [],
    hasAllServices: false,
    hasAllFiles: false,
    verdicts: [{ service: 'shop', node: 'lb-2', routes: [{ route, state: 'active' }] }],
  });
  expect(status?.outcomes).toEqual([
    { state: 'active', reasons: [], renderers: ['lb-2'] },
    { state: 'unknown', reasons: ['the renderer on lb-1 is unreachable'], renderers: ['lb-1'] },
  ]);
});
