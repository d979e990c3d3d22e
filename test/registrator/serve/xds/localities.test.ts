import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Instance } from '../../../../model/services/instance.ts';
import { buildLocalities } from '../../../../registrator/serve/xds/localities.ts';
import { describeLocality } from './ads.ts';

function instance(
  id: string,
  { zone, priority, ...fields }: Partial<Instance> & Record<string, unknown> = {},
): Instance {
  const attrs = { ...(zone !== undefined && { zone }), ...(priority !== undefined && { priority }) };
  const rest = { name: 'web', protocol: 'tcp', state: 'up', weight: 1, tags: [], addresses: {} } as const;
  return { ...rest, id, ip: `10.0.0.${id}`, port: 80, attrs: attrs as Record<string, string>, ...fields };
}
const describeLocalities = (instances: readonly Instance[], zone = '') =>
  buildLocalities(instances, zone).map(describeLocality);

describe('xDS endpoints', () => {
  it("prefer the client's zone, and use the other zones if it has no instances", () => {
    const instances = [instance('1', { zone: 'a' }), instance('2', { zone: 'b' }), instance('3')];
    expect(describeLocalities(instances, 'b')).toEqual([
      '0 b 1: 10.0.0.2:80',
      '1 a 1: 10.0.0.1:80',
      '1 - 1: 10.0.0.3:80',
    ]);
    const equal = ['0 a 1: 10.0.0.1:80', '0 b 1: 10.0.0.2:80', '0 - 1: 10.0.0.3:80'];
    expect(describeLocalities(instances, 'c')).toEqual(equal);
    expect(describeLocalities(instances)).toEqual(equal);
  });

  it('share a locality if their zones encode to the same bytes', () => {
    expect(describeLocalities([instance('1', { zone: '\ud801' }), instance('2', { zone: '\ud802' })])).toHaveLength(1);
  });

  it('share a locality if their weights are equal', () => {
    const instances = [instance('1', { weight: 3 }), instance('2'), instance('3', { weight: 3 })];
    expect(describeLocalities(instances)).toEqual(['0 - 6: 10.0.0.1:80 10.0.0.3:80', '0 - 1: 10.0.0.2:80']);
  });

  it('honor priorities, as in SRV records', () => {
    const instances = [instance('1', { zone: 'a', priority: '5' }), instance('2', { zone: 'b', priority: '2' })];
    expect(describeLocalities(instances, 'a')).toEqual(['0 b 1: 10.0.0.2:80', '1 a 1: 10.0.0.1:80']);
  });

  it('are deduplicated by address', () => {
    expect(describeLocalities([instance('1'), instance('2', { ip: '10.0.0.1' })])).toEqual(['0 - 1: 10.0.0.1:80']);
  });

  it.each([
    ['::1', '0:0:0:0:0:0:0:1'],
    ['fd00::a', 'FD00:0::000A'],
    ['10.0.0.1', '::ffff:a00:1'],
  ])('treat %s and %s as one address', (ip, other) => {
    expect(describeLocalities([instance('1', { ip }), instance('2', { ip: other })])).toEqual([`0 - 1: ${ip}:80`]);
  });

  it('stay within client limits for any weights, zones and priorities', async () => {
    const fields = fc.record({
      weight: fc.oneof(fc.integer({ min: 1, max: 5 }), fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER })),
      zone: fc.option(fc.constantFrom('', 'a', 'b'), { nil: undefined }),
      priority: fc.option(fc.constantFrom('0', '1', '7', '99999', 'x'), { nil: undefined }),
    });
    await fc.assert(
      fc.property(fc.array(fields, { maxLength: 50 }), fc.constantFrom('', 'a', 'c'), (all, zone) => {
        const found = buildLocalities(
          all.map((overrides, i) => instance(String(i), overrides)),
          zone,
        );
        const sums: number[] = [];
        const names = new Set<string>();
        for (const { priority, locality, load_balancing_weight } of found) {
          const { value } = load_balancing_weight!;
          expect(value).toBeGreaterThanOrEqual(1);
          sums[priority] = (sums[priority] ?? 0) + value;
          names.add(`${priority} ${locality!.zone} ${locality!.sub_zone}`);
        }
        expect(names.size).toBe(found.length);
        // Also fails if a priority is missing.
        for (const sum of Array.from(sums)) expect(sum).toBeLessThan(2 ** 32);
        expect(found.flatMap(({ lb_endpoints }) => lb_endpoints)).toHaveLength(all.length);
      }),
    );
  });
});
