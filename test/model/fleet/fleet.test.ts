import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { buildFleet } from '../../../model/fleet/fleet.ts';
import {
  computeMinUnreachableSeconds,
  formatNodeKey,
  NODE_RECORD_ENTRIES_MAX,
  NODE_RECORD_RENEWAL_SECONDS,
  NODE_RECORD_TTL_SECONDS,
  parseNodeKey,
  parseNodeRecord,
  serializeNodeRecord,
} from '../../../model/fleet/node-record.ts';
import { parseFleetKey } from '../../../model/fleet/records.ts';
import { summarizeService } from '../../../model/fleet/service-status.ts';
import { buildInstanceKeys, buildProcessKeys, EMPTY_RECORD, type Keys } from './keys.ts';

function buildFleetFromKeys(...groups: Keys[]) {
  const keys = groups.flatMap((group) => Object.entries(group));
  return buildFleet(keys.flatMap(([key, value]) => parseFleetKey({ key, value, lease: '7' }) ?? []));
}
const summarizeServices = (...groups: Keys[]) =>
  buildFleetFromKeys(...groups).services.map(
    (service) => `${service.name} ${service.healthy}/${service.total} ${summarizeService(service)}`,
  );
const holdMarkerKeys = (path: string, leases: object = { '/services/': '1' }): Keys => ({
  [`/_roster/holds/instances/${path}`]: JSON.stringify({ leases, writer: 'a', writtenMs: 1 }),
});

describe('services', () => {
  it('merges the layouts, and lists a service without a healthy instance', () => {
    const failure = {
      since: '2026-01-02T03:04:05Z',
      address: '10.0.0.2:80',
      agent: 'b',
      checks: [{ output: '503\nx' }],
    };
    const keys = [
      buildInstanceKeys('web', 'a', { attrs: { weight: '3', zone: 'z' }, tags: ['blue'] }),
      { '/_roster/failures/db/primary': JSON.stringify(failure) },
    ];
    expect(summarizeServices(...keys)).toEqual(['db 0/1 1 unhealthy', 'web 1/1 healthy']);
    expect(buildFleetFromKeys(...keys).services.map(({ instances }) => instances[0])).toMatchObject([
      { node: 'b', address: '10.0.0.2:80', since: Date.parse(failure.since), detail: '503' },
      { node: 'a', weight: 3, zone: 'z', tags: ['blue'], since: undefined },
    ]);
  });

  it('does not report a parent directory of other services as a service without instances', () => {
    const renderer = buildProcessKeys('lb', { role: 'renderer', uses: ['prod', 'web'] });
    const names = buildFleetFromKeys(renderer, { '/services/prod/api/a': '10.0.0.1:80' }).services.map(
      ({ name }) => name,
    );
    expect(names).toEqual(['prod/api', 'web']);
  });

  it('takes the node from the record, falling back to parsing a default ID', () => {
    const { services } = buildFleetFromKeys(buildInstanceKeys('web', 'a', { id: 'custom' }), {
      '/services/web/old:web:80': '10.0.0.2:80',
      '/services/web/other:thing': '10.0.0.3:80',
    });
    expect(services[0]!.instances.map(({ node }) => node)).toEqual(['a', 'old', undefined]);
  });

  it('shows an instance as in use until its agent has applied the override', () => {
    const override = { '/_roster/overrides/web/a:web:80': '{"state":"draining"}' };
    expect(buildFleetFromKeys(buildInstanceKeys('web', 'a'), override).services[0]!.instances).toMatchObject([
      { state: 'up', isOverridePending: true },
    ]);
    expect(summarizeServices(override)).toEqual(['web 0/1 1 draining']);
    expect(summarizeServices({ '/_roster/overrides/web/a:web:80': '{"weight":2}' })).toEqual([]);
  });

  it("counts each instance of an unreachable agent once, whether it is held, expired or included only in the agent's total", () => {
    const holds = [{ service: 'web', instances: ['a:web:1'], since: '2026-01-02T03:04:05Z' }];
    const keys = [
      buildProcessKeys('a', { instances: 3, services: { web: 3 } }, false),
      holdMarkerKeys('web/a:web:1'),
      holdMarkerKeys('web/a:web:2'),
      holdMarkerKeys('web/a:web:4', {}),
    ];
    expect(summarizeServices(...keys, buildProcessKeys('lb', { holds }))).toEqual(['web 0/3 1 held, 2 expired']);
    expect(summarizeServices(...keys, buildProcessKeys('lb', { holds }, false))).toEqual(['web 0/3 3 expired']);
  });
});

describe('nodes', () => {
  const lastRecord = { instances: 1, services: { web: 1 } };

  it('reports a node as unreachable if one of its processes is no longer alive', () => {
    const keys = [
      buildInstanceKeys('web', 'a'),
      buildProcessKeys('a', lastRecord),
      buildProcessKeys('a', lastRecord, false, 'second'),
    ];
    expect(buildFleetFromKeys(...keys).nodes).toMatchObject([{ state: 'unreachable', instances: 1, hadInstances: 1 }]);
    expect(summarizeServices(...keys)).toEqual(['web 1/2 1 expired']);
  });

  it('reports an unknown state for an agent without a record, even after a downgrade', () => {
    const old = { '/services/web/a:web:80': '10.0.0.1:80' };
    expect(buildFleetFromKeys(old).nodes).toMatchObject([{ name: 'a', state: 'unknown', versions: [], instances: 1 }]);
    expect(buildFleetFromKeys(old, buildProcessKeys('a', lastRecord, false)).nodes).toMatchObject([
      { state: 'unknown', versions: [] },
    ]);
  });

  it('round-trips any node key', async () => {
    const name = fc.string({ minLength: 1, unit: 'grapheme' });
    await fc.assert(
      fc.property(fc.record({ node: name, process: name, isLiveness: fc.boolean() }), (key) => {
        expect(parseNodeKey(formatNodeKey(key))).toEqual(key);
      }),
    );
  });

  it('limits the size of a record', () => {
    const names = Array.from({ length: NODE_RECORD_ENTRIES_MAX + 1 }, (_, i) => `s${i}`);
    const services = Object.fromEntries(names.map((name) => [name, 1]));
    const holds = names.map((service) => ({ service, instances: names, since: '' }));
    const record = parseNodeRecord(
      serializeNodeRecord({ ...EMPTY_RECORD, services, uses: names, holds }),
    ) as typeof EMPTY_RECORD;
    expect(record.uses).toEqual(['*']);
    expect(
      [Object.keys(record.services), record.holds, record.holds[0]!.instances].map(({ length }) => length),
    ).toEqual(Array(3).fill(NODE_RECORD_ENTRIES_MAX));
  });

  it('reports only the minimum unreachable duration implied by the lease TTL', () => {
    const remaining = [NODE_RECORD_TTL_SECONDS + 1, NODE_RECORD_TTL_SECONDS - 600, -1];
    expect(remaining.map(computeMinUnreachableSeconds)).toEqual([0, 600 - NODE_RECORD_RENEWAL_SECONDS, 0]);
  });
});
