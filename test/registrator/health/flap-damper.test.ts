import * as fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { GrpcStatus, otherError } from '../../../core/errors.ts';
import { createUsableFinder } from '../../../registrator/agent/find-usable.ts';
import { FLAP_DECAY_MS, FLAP_DELAYS_MS, FlapDamper, PEER_POLL_MS } from '../../../registrator/health/flap-damper.ts';
import { parseLayout } from '../../../registrator/layouts/layouts.ts';
import type { AgentService } from '../../../registrator/service/service.ts';
import { advanceTime } from '../../support/advance-time.ts';
import { scaleRuns } from '../../support/tier.ts';
import { createRecordingLog } from '../store.ts';

const web: AgentService = {
  name: 'web',
  id: 'a',
  ip: '10.0.0.1',
  port: 80,
  protocol: 'tcp',
  state: 'up',
  tags: [],
  attrs: {},
  origin: 'test',
};
const DELAY_MS_MAX = 30_000;

function createInstance(overrides: Partial<AgentService> = {}, peer = {}) {
  const log = createRecordingLog();
  const store = { usable: ['a', 'b'], lookups: 0 };
  let reported = web;
  let published = web;
  const apply = (): void => {
    published = damper.apply(new Map([['web/a', reported]])).get('web/a')!;
  };
  const findUsable = async () => {
    store.lookups++;
    return store.usable.map((id) => ({ id, tags: [], attrs: {}, weight: 1, ...peer }));
  };
  const damper = new FlapDamper(findUsable, apply, log);
  const report = (state: AgentService['state']): void => {
    reported = { ...web, ...overrides, state };
    apply();
  };
  apply();
  return {
    log,
    store,
    report,
    shown: () => published,
    close: () => damper.close(),
    /** Fails and recovers the instance. Resolves with the time until readmission in ms, rounded up to whole seconds. */
    async flap(): Promise<number> {
      report('failing');
      report('up');
      let ms = 0;
      for (; published.state !== 'up' && ms <= DELAY_MS_MAX; ms += 1_000) await advanceTime(1_000);
      return ms;
    },
  };
}

describe('flap damping', () => {
  beforeEach(() => void vi.useFakeTimers());
  afterEach(() => void vi.useRealTimers());

  it('increases the delay from 0 to 30 s, and lets it decay while the instance is stable', async () => {
    const instance = createInstance();
    expect(await instance.flap()).toBe(0);
    expect(instance.store.lookups).toBe(0);
    for (const seconds of [2, 4, 8, 16, 30, 30]) expect(await instance.flap()).toBe(seconds * 1_000);
    await advanceTime(3 * FLAP_DECAY_MS);
    expect(await instance.flap()).toBe(8_000);
    await advanceTime(FLAP_DELAYS_MS.length * FLAP_DECAY_MS);
    expect(await instance.flap()).toBe(0);
    instance.close();
  });

  it('logs the delay and reports it as the failure reason', async () => {
    const instance = createInstance();
    await instance.flap();
    instance.report('failing');
    instance.report('up');
    expect(instance.shown()).toMatchObject({
      state: 'failing',
      delayedUntil: new Date(Date.now() + 2_000).toISOString(),
      failures: [{ check: 'flap damping', output: expect.stringContaining('passed for 2 s') }],
    });
    expect(instance.log.lines).toEqual(['warn instance is flapping; delaying its readmission']);
    instance.close();
  });

  it.each([
    [{ tags: ['blue'] }, { tags: ['blue'] }, 'failing'],
    [{ tags: ['blue'] }, { tags: ['green'] }, 'up'],
    [{ attrs: { zone: 'a' } }, { attrs: { zone: 'b' } }, 'up'],
    [{}, { weight: 0 }, 'up'],
  ])('marks a flapping instance with %j and a peer with %j as %s', async (overrides, peer, expected) => {
    const instance = createInstance(overrides, peer);
    for (const state of ['failing', 'up', 'failing', 'up'] as const) instance.report(state);
    await advanceTime(0);
    expect(instance.shown().state).toBe(expected);
    instance.close();
  });

  it('never delays a removal or the last instance, and delays a readmission by at most 30 s', async () => {
    const step = fc.record({
      state: fc.constantFrom<AgentService['state']>('up', 'up', 'failing', 'failing', 'maintenance', 'starting'),
      hasPeer: fc.boolean(),
      ms: fc.oneof(fc.nat(3_000), fc.nat(40_000)),
    });
    const property = fc.property(fc.array(step, { maxLength: 40, size: 'max' }), async (steps) => {
      const instance = createInstance();
      let upMs = 0;
      for (const { state, hasPeer, ms } of steps) {
        instance.store.usable = hasPeer ? ['a', 'b'] : ['a'];
        instance.report(state);
        if (state !== 'up') expect(instance.shown().state).toBe(state);
        await advanceTime(ms);
        upMs = state === 'up' ? upMs + ms : 0;
        const isDue = upMs > DELAY_MS_MAX || (!hasPeer && ms > PEER_POLL_MS);
        if (state !== 'up' || isDue) expect(instance.shown().state).toBe(state);
      }
      instance.close();
      await advanceTime(0);
      expect(vi.getTimerCount()).toBe(0);
    });
    await fc.assert(property, { numRuns: scaleRuns(300) });
  });
});

describe('usable instance lookup', () => {
  const keys = {
    '/services/web/a': '10.0.0.1:80',
    '/services/web/b': '10.0.0.2:80',
    '/services/web/invalid': 'nonsense',
    '/services/web-2/c': '10.0.0.3:80',
    '/catalog/web/b': JSON.stringify({ ip: '10.0.0.2', port: 80, state: 'draining' }),
    '/catalog/web/d': JSON.stringify({ ip: '10.0.0.4', port: 80 }),
  };

  it.each([
    [['address', 'json'], 'none', ['a', 'd']],
    [['address', 'json'], '/catalog', ['a', 'b']],
    [['address', 'json'], '/', []],
    [['skydns'], 'none', []],
  ])('reads %j while %s is denied', async (layouts, denied, expected) => {
    const list = async (prefix: string) => {
      if (prefix.startsWith(denied)) throw otherError(GrpcStatus.PERMISSION_DENIED, 'denied');
      const found = Object.entries(keys).filter(([key]) => key.startsWith(prefix));
      return found.map(([key, value]) => ({ key, value, lease: 1n, revision: 1 }));
    };
    const findUsable = createUsableFinder({ list }, layouts.map(parseLayout));
    expect((await findUsable('web', new AbortController().signal)).map(({ id }) => id)).toEqual(expected);
  });
});
