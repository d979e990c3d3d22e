import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { DELAY_MS_MAX, ServiceAdmission, PACE_MS_MAX, STABLE_MS } from '../../../confd/routes/admission.ts';
import { collectClaims, type RoutedInstance } from '../../../model/routes/claims.ts';
import { DEFAULT_POLICY } from '../../../model/routes/policy.ts';

/** One service on a virtual clock. */
class Service {
  isOverloaded = false;
  reloads = 0;
  served: string[] = [];
  readonly #admission = new ServiceAdmission();
  readonly #instances = new Map<string, RoutedInstance>();
  #nowMs = 0;

  start(id: string, fields: Partial<RoutedInstance> = {}): this {
    this.#instances.set(id, {
      id,
      ip: '10.0.0.1',
      port: 80,
      protocol: 'tcp',
      state: 'up',
      weight: 1,
      routes: ['a.com'],
      created: 1,
      ...fields,
    });
    return this.wait(1);
  }

  stop(id: string): this {
    this.#instances.delete(id);
    return this.wait(1);
  }

  wait(ms: number): this {
    const endMs = this.#nowMs + ms;
    this.#update();
    while (this.#admission.dueMs <= endMs) {
      this.#nowMs = this.#admission.dueMs;
      this.#update();
    }
    this.#nowMs = endMs;
    return this;
  }

  /** Each life has another ID and port. */
  crash(times: number, lifeMs = 1_000): this {
    for (let life = 0; life < times; life++)
      this.start(`life${life}`, { port: 1_000 + life })
        .wait(lifeMs)
        .stop(`life${life}`)
        .wait(1_000);
    return this;
  }

  #update(): void {
    const { claims } = collectClaims('web', this.#instances.values(), DEFAULT_POLICY);
    this.#admission.update(claims, this.isOverloaded, this.#nowMs);
    const served = [
      ...new Set(this.#admission.filter(claims).flatMap(({ usable }) => usable.map(({ id }) => id))),
    ].sort();
    if (served.join() !== this.served.join()) this.reloads++;
    this.served = served;
  }
}

const flapping = (): Service => new Service().start('a').crash(10);

describe('a flapping service', () => {
  it.for([100, 1_500, 10_000, 29_000])(
    'costs a bounded number of reloads if its instance lives for %d ms',
    (lifeMs) => {
      expect(new Service().start('a').crash(500, lifeMs).reloads).toBeLessThanOrEqual(1 + 2 * 8);
    },
  );

  it('is paced if all of its replicas crash', async () => {
    const periods = fc.array(fc.integer({ min: 2, max: 8 }), { minLength: 2, maxLength: 5 });
    await fc.assert(
      fc.property(periods, (seconds) => {
        const service = new Service();
        for (let second = 0; second < 300; second++) {
          for (const [replica, period] of seconds.entries()) {
            const phase = (second + replica) % period;
            if (phase === 0) service.start(`replica${replica}`);
            else if (phase === period - 1) service.stop(`replica${replica}`);
          }
          service.wait(1_000);
        }
        // After the first eight lives, one reload adds the replicas, and each of them needs one to leave.
        expect(service.reloads).toBeLessThanOrEqual(
          2 * 8 * seconds.length + ((1 + seconds.length) * 300_000) / PACE_MS_MAX,
        );
      }),
      { numRuns: 20 },
    );
  });

  it('gets an instance that has stayed up, and loses it at once', () => {
    const service = flapping().start('b');
    expect(service.wait(DELAY_MS_MAX - 2).served).toEqual(['a']);
    expect(service.wait(1).served).toEqual(['a', 'b']);
    expect(service.stop('b').served).toEqual(['a']);
  });

  it('recovers after a quiet minute', () => {
    expect(flapping().wait(STABLE_MS).start('b').served).toEqual(['a', 'b']);
  });

  it('gets an instance at once for a route that has no other', () => {
    expect(flapping().start('b', { routes: ['a.com', 'a.com/new'] }).served).toEqual(['a', 'b']);
    expect(flapping().start('b').start('a', { held: true }).served).toEqual(['a', 'b']);
  });

  it('costs at most two reloads every ten seconds if its only instance crashes in a loop', () => {
    const loopMs = 500 * 2_000;
    expect(new Service().crash(500).reloads).toBeLessThanOrEqual(10 + (2 * loopMs) / PACE_MS_MAX);
    expect(new Service().crash(50).start('b').wait(PACE_MS_MAX).served).toEqual(['b']);
  });

  it('gets its only instance back at once if that crashes less often', () => {
    expect(new Service().crash(50, PACE_MS_MAX).start('b').served).toEqual(['b']);
  });

  it('keeps its capacity in a deploy', () => {
    const service = new Service().start('a').start('b').crash(10).start('c');
    expect(service.stop('a').served).toEqual(['b', 'c']);
    expect(service.start('d').served).toEqual(['b', 'c', 'd']);
  });
});

describe('a service that does not flap', () => {
  it.for([1, 5])('is never delayed in back-to-back rolling deploys of %d instances', (count) => {
    const service = new Service();
    for (let id = 0; id < 50; id++) {
      expect(service.start(String(id)).served).toContain(String(id));
      if (id >= count) service.start(String(id - count), { state: 'draining' }).stop(String(id - count));
    }
  });

  it.for([0, STABLE_MS])('is never delayed in a deploy without drains, %d ms after its start', (ageMs) => {
    const service = new Service();
    for (let id = 0; id < 10; id++) service.start(`old${id}`);
    service.wait(ageMs);
    for (let id = 0; id < 10; id++) expect(service.stop(`old${id}`).start(`new${id}`).served).toHaveLength(10);
  });

  it('is never delayed in a deploy, a rollback and another deploy without drains', () => {
    const service = new Service();
    for (let id = 0; id < 6; id++) service.start(`0-${id}`);
    for (const round of [1, 2, 3]) {
      service.wait(15_000);
      for (let id = 0; id < 6; id++)
        expect(service.stop(`${round - 1}-${id}`).start(`${round}-${id}`).served).toHaveLength(6);
    }
  });

  it('is never delayed by repeated drains', () => {
    const service = new Service().start('a').start('b');
    for (let round = 0; round < 10; round++)
      expect(service.start('b', { state: 'draining' }).start('b').served).toEqual(['a', 'b']);
  });
});

describe('an overloaded host', () => {
  it('delays an additional instance, until the overload ends or the instance is needed', () => {
    const overload = (): Service => Object.assign(new Service(), { isOverloaded: true }).start('a').start('b');
    expect(overload().served).toEqual(['a']);
    expect(overload().wait(DELAY_MS_MAX).served).toEqual(['a', 'b']);
    expect(overload().stop('a').served).toEqual(['b']);
    expect(Object.assign(overload(), { isOverloaded: false }).wait(0).served).toEqual(['a', 'b']);
  });

  it('delays the only instance of a service that flaps', () => {
    expect(Object.assign(new Service(), { isOverloaded: true }).crash(100).reloads).toBe(8);
  });

  it('keeps an instance that returns from a hold', () => {
    const service = Object.assign(new Service().start('a').start('b'), { isOverloaded: true });
    expect(service.start('b', { held: true }).start('b').served).toEqual(['a', 'b']);
  });
});

it('never delays a removal, withdraws an instance, or leaves a route empty for long', async () => {
  const step = fc.tuple(fc.constantFrom('a', 'b', 'c', 'd'), fc.constantFrom(0, 500, 5_000, PACE_MS_MAX, DELAY_MS_MAX));
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 100, size: 'max' }), (steps) => {
      const service = new Service();
      const up = new Set<string>();
      for (const [id, waitMs] of steps) {
        const before = service.served;
        if (up.delete(id)) service.stop(id);
        else {
          up.add(id);
          service.start(id);
        }
        expect(service.served.filter((each) => !up.has(each))).toEqual([]);
        expect(service.served).toEqual(expect.arrayContaining(before.filter((each) => up.has(each))));
        service.wait(waitMs);
        if (waitMs >= PACE_MS_MAX) expect(service.served.length > 0).toBe(up.size > 0);
        if (waitMs === DELAY_MS_MAX) expect(service.served).toEqual([...up].sort());
      }
    }),
  );
});
