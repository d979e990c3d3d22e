import { describe, expect, it } from 'vitest';
import { DATACENTER_NAMES_MAX } from '../../../model/fleet/datacenter-names.ts';
import { KnownNodes, RETAINED_NODES_MAX, RETENTION_MS, type RecordedNode } from '../../../model/fleet/known-nodes.ts';
import type { NodeDetails } from '../../../model/fleet/node-details.ts';

const toAgent = (details: Partial<NodeDetails> = {}, isAlive = true): RecordedNode => ({
  agent: { details: { address: '10.0.0.1', meta: {}, checks: [], ...details }, isAlive },
});

it('reports only the changes that templates can see', () => {
  const known = new KnownNodes();
  const check = { id: 'disk', name: '', status: 'warning', notes: '', output: '', type: '' } as const;
  const steps = [toAgent(), toAgent({ checks: [check] }), toAgent({}, false), toAgent({ meta: { a: 'b' } }), {}, {}];
  const changes = steps.map((step) => known.update('h1', step, 0));
  expect(changes).toEqual(['details', undefined, 'liveness', 'details', 'details', undefined]);
});

describe('a node without a record', () => {
  it('is retained for a while, and then for as long as an instance is held', () => {
    const known = new KnownNodes();
    for (const name of ['held', 'gone', 'back']) for (const step of [toAgent(), {}]) known.update(name, step, 0);
    known.update('back', toAgent(), 1);
    expect(known.expire(new Set(), RETENTION_MS - 1)).toEqual([]);
    expect(known.expire(new Set(['held']), RETENTION_MS)).toEqual(['gone']);
    expect([known.get('held'), known.get('gone'), known.listRecorded()]).toEqual([
      toAgent({}, false),
      undefined,
      ['back'],
    ]);
    expect(known.expire(new Set(), RETENTION_MS)).toEqual(['held']);
  });

  it('is forgotten if too many are retained', () => {
    const known = new KnownNodes();
    for (let i = 0; i <= RETAINED_NODES_MAX; i++) for (const step of [toAgent(), {}]) known.update(`h${i}`, step, 0);
    expect([known.get('h0'), known.get('h1')]).toEqual([undefined, toAgent({}, false)]);
  });

  it.each([undefined, 'text', { nodes: [null, { name: 1 }], datacenters: [null, ['a b', 'h1']] }])(
    'is not restored from %j',
    (saved) => {
      const known = new KnownNodes();
      known.restore(saved, 0);
      expect(known.save()).toEqual({ datacenters: [], nodes: [] });
    },
  );
});

describe('the datacenter', () => {
  /** Each step is `NODE=NAME`, `NODE=` for an agent that reports no name, or `NODE` for a deleted record. */
  function replay(steps: readonly string[]): string[] {
    const known = new KnownNodes();
    for (const step of steps) {
      const [node, name] = step.split('=');
      known.update(node!, name === undefined ? {} : toAgent({ datacenter: name || undefined }), 0);
      known.settleDatacenters();
    }
    return known.datacenters;
  }

  it.each([
    ['a= b=dc1', []],
    ['a=dc1 b=eu c=dc1', ['eu']],
    ['a=dc1 b=eu b', ['eu']],
    ['a=eu a=', ['eu']],
    ['a=eu a a=dc1', []],
    ['a=us b=us a=eu', ['us', 'eu']],
    ['a=us b=us a=eu b=eu', ['eu']],
    ['a=us a b=eu', ['eu', 'us']],
  ])('after %s is named %j', (steps, expected) => expect(replay(steps.split(' '))).toEqual(expected));

  it('has a limited number of names', () => {
    const steps = Array.from({ length: DATACENTER_NAMES_MAX + 1 }, (_, i) => `h${i}=name${i}`);
    expect(replay(steps)).toHaveLength(DATACENTER_NAMES_MAX);
  });
});
