/** Random changes to an agent's desired state, drawn from so few names that they often conflict. */
import * as fc from 'fast-check';
import type { HostCheck } from '../../../model/services/instance.ts';
import type { Override } from '../../../model/services/override.ts';
import type { DesiredState } from '../../../registrator/agent/desired/desired.ts';
import type { AgentService } from '../../../registrator/service/service.ts';

export type Change =
  | { readonly kind: 'group'; readonly group: string; readonly services: readonly AgentService[] }
  | { readonly kind: 'overrides'; readonly overrides: ReadonlyMap<string, Override> }
  | { readonly kind: 'maintenance'; readonly path: string; readonly isOn: boolean }
  | { readonly kind: 'host'; readonly checks: readonly HostCheck[] };

const FAILURES = [{ check: 'tcp', sinceMs: 1, output: 'refused' }];
const DISK_CHECK: HostCheck = { id: 'disk', name: 'disk', status: 'warning', notes: '', output: '', type: 'ttl' };

export const buildService = (fields: Pick<AgentService, 'name' | 'id'> & Partial<AgentService>): AgentService => ({
  ip: '10.0.0.1',
  port: 80,
  protocol: 'tcp',
  state: 'up',
  tags: [],
  attrs: {},
  origin: 'test',
  ...(fields.state === 'failing' && { failures: FAILURES }),
  ...fields,
});

const name = fc.constantFrom('web', 'db');
const id = fc.constantFrom('h1:a:80', 'h1:a:81', 'h1:b:80', 'h1:c:80', 'h1:d:80', 'h1:e:80');
const path = fc.tuple(name, id).map((parts) => parts.join('/'));
const service = fc
  .tuple(
    fc.record({ name, id, ip: fc.constantFrom('10.0.0.1', '10.0.0.2', '10.0.0.3') }),
    fc.constantFrom<Partial<AgentService>>(
      {},
      {},
      { state: 'failing' },
      { state: 'starting' },
      { attrs: { hold: '5s' } },
      { reads: ['/config/'] },
      { consul: { id: 'a', meta: {}, warningWeight: 1, checks: [] } },
    ),
  )
  .map(([identity, details]) => buildService({ ...identity, ...details }));
const override = fc.constantFrom<Override>({ state: 'draining' }, { weight: 3 });

export const change: fc.Arbitrary<Change> = fc.oneof(
  {
    weight: 10,
    arbitrary: fc.record({
      kind: fc.constant('group' as const),
      group: fc.constantFrom('x', 'y', 'z'),
      services: fc.array(service, { maxLength: 2 }),
    }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant('overrides' as const),
      overrides: fc.array(fc.tuple(path, override), { maxLength: 4 }).map((pairs) => new Map(pairs)),
    }),
  },
  fc.record({ kind: fc.constant('maintenance' as const), path, isOn: fc.boolean() }),
  fc.record({ kind: fc.constant('host' as const), checks: fc.subarray([DISK_CHECK]) }),
);

export function applyChange(state: DesiredState, next: Change): void {
  if (next.kind === 'group') state.set(next.group, next.services);
  else if (next.kind === 'overrides') state.setOverrides(next.overrides);
  else if (next.kind === 'host') state.setHostChecks(next.checks);
  else state.setMaintenance(next.path, next.isOn);
}
