import * as fc from 'fast-check';
import { expect, it, onTestFinished, vi } from 'vitest';
import { silentLogger } from '../../../lib/log/log.ts';
import { DesiredState } from '../../../registrator/agent/desired/desired.ts';
import { ReportSource } from '../../../registrator/agent/reports.ts';
import { FlapDamper } from '../../../registrator/health/flap-damper.ts';
import { buildEntries } from '../../../registrator/layouts/entries.ts';
import { EntryIndex } from '../../../registrator/layouts/entry-index.ts';
import type { Layout } from '../../../registrator/layouts/layout.ts';
import { createDefaultLayouts } from '../../../registrator/layouts/layouts.ts';
import type { AgentService } from '../../../registrator/service/service.ts';
import { ChangeCursor, TRACKED_CHANGES_MAX, TrackedMap } from '../../../registrator/service/tracked-map.ts';
import { scaleRuns } from '../../support/tier.ts';
import { applyChange, buildService, change } from './random-changes.ts';
import { toServiceSet } from './service-set.ts';

const LAYOUTS = createDefaultLayouts();
/** Gives the instances at one address the same key. */
const BY_ADDRESS: Layout = {
  root: '/ip/',
  endsWithId: false,
  toKeyValue: ({ ip, id }) => ({ key: `/ip/${ip}`, value: id }),
};
const ignore = (): void => {};

it('matches a full recomputation of services, entries and records after any changes', async () => {
  const step = fc.tuple(
    fc.array(change, { minLength: 1, maxLength: 3 }),
    fc.constantFrom(LAYOUTS, LAYOUTS, LAYOUTS, [...LAYOUTS, BY_ADDRESS]),
  );
  const property = fc.property(fc.array(step, { minLength: 12, maxLength: 20 }), (steps) => {
    const state = new DesiredState(silentLogger, ignore);
    const entries = new EntryIndex(state, ignore);
    const reports = new ReportSource('h1', state, silentLogger);
    const reference = new DesiredState(silentLogger, ignore);
    for (const [changes, layouts] of steps) {
      for (const next of changes) {
        for (const target of [state, reference]) applyChange(target, next);
        // Forces a full merge.
        reference.setHostChecks(reference.hostChecks);
      }
      const expected = reference.services();
      expect(new Map(entries.update(layouts))).toEqual(buildEntries(expected.values(), layouts));
      expect([...state.services()]).toEqual([...expected]);
      expect(new Map(state.liveServices())).toEqual(expected);
      const fresh = new ReportSource(
        'h1',
        toServiceSet(() => expected.values()),
        silentLogger,
      );
      expect(reports.listDesired()).toEqual(fresh.listDesired());
    }
  });
  await fc.assert(property, { numRuns: Math.max(20, scaleRuns(100)) });
});

it('stops applying the override of a former ID when another group defines that ID', () => {
  const state = new DesiredState(silentLogger, ignore);
  const consul = { id: 'a', meta: {}, warningWeight: 1, checks: [] };
  state.setOverrides(new Map([['web/h1:a:80', { state: 'draining' }]]));
  state.set('x', [buildService({ name: 'web', id: 'h1:a:81', port: 81, consul })]);
  expect(state.liveServices().get('web/h1:a:81')?.state).toBe('draining');
  state.set('y', [buildService({ name: 'web', id: 'h1:a:80' })]);
  expect(state.liveServices().get('web/h1:a:81')?.state).toBe('up');
});

it('damps changed services as it damps all services', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const step = fc.tuple(
    fc.constantFrom('a', 'b'),
    fc.constantFrom<AgentService['state'] | undefined>('up', 'failing', 'up', 'failing', 'draining', undefined),
    fc.constantFrom(0, 0, 3_000),
  );
  const property = fc.property(fc.array(step, { minLength: 30, maxLength: 40 }), (steps) => {
    const [damper, reference] = [0, 1].map(() => new FlapDamper(() => new Promise(ignore), ignore, silentLogger));
    const services = new TrackedMap<AgentService>();
    for (const [id, state, elapsedMs] of steps) {
      if (state === undefined) services.delete(`web/${id}`);
      else services.set(`web/${id}`, buildService({ name: 'web', id, state }));
      vi.advanceTimersByTime(elapsedMs);
      expect(new Map(damper!.apply(services))).toEqual(new Map(reference!.apply(new Map(services))));
    }
    vi.clearAllTimers();
  });
  await fc.assert(property, { numRuns: Math.max(20, scaleRuns(100)) });
});

it('reports unknown changes to a cursor that has fallen too far behind', () => {
  const map = new TrackedMap<object>();
  const [current, lagging] = [new ChangeCursor<object>(), new ChangeCursor<object>()];
  for (const cursor of [current, lagging]) expect(cursor.advance(map)).toBeUndefined();
  for (let n = 0; n < TRACKED_CHANGES_MAX; n++) map.set('a', { n });
  expect(current.advance(map)).toEqual(new Map([['a', undefined]]));
  map.delete('a');
  expect(current.advance(map)).toEqual(new Map([['a', { n: TRACKED_CHANGES_MAX - 1 }]]));
  expect(lagging.advance(map)).toBeUndefined();
});
