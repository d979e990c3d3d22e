import fc from 'fast-check';
import { expect, it } from 'vitest';
import {
  type Configuration,
  canaryKey,
  configurationKey,
  endedCanary,
  newCanary,
  newRelease,
  type Publication,
} from '../../model/releases/publication.ts';
import { RELEASES_KEPT, RELEASES_PREFIX, type ReleaseRecord } from '../../model/releases/release.ts';

const PREFIX = '/config/web/';
const release: ReleaseRecord = { message: '', by: '', at: '', on: 0, values: {} };

/** `step` publishes for everyone, or after a trial that ends like this. */
function publish(store: Map<string, string>, step: 'new' | 'everyone' | 'back'): void {
  const read = (key: string) => (store.has(key) ? JSON.parse(store.get(key)!) : undefined);
  const now = (): Configuration => ({
    prefix: PREFIX,
    record: read(configurationKey(PREFIX)),
    canary: read(canaryKey(PREFIX)),
    recordRevision: 0,
    canaryRevision: 0,
    revision: 0,
  });
  const make = ({ writes }: Publication) => {
    for (const { key, text } of writes) {
      if (text === undefined) store.delete(key);
      else store.set(key, text);
    }
  };
  if (step === 'new' || now().record === undefined) make(newRelease(now(), release));
  else {
    make(newCanary(now(), release, { release: now().record!.last + 1, upTo: '' }));
    make(endedCanary(now(), release, step));
  }
}

it('keeps the last releases, and those that programs can start with, however trials end', () => {
  const step = fc.constantFrom('new' as const, 'everyone' as const, 'back' as const);
  // Also many trials that went back, one after another.
  const steps = fc.array(fc.tuple(step, fc.integer({ min: 1, max: 70 })), { minLength: 1, maxLength: 6 });
  fc.assert(
    fc.property(steps, (all) => {
      const store = new Map<string, string>();
      for (const one of all.flatMap(([each, times]) => Array<typeof each>(times).fill(each))) publish(store, one);
      const { release: current, previous, last } = JSON.parse(store.get(configurationKey(PREFIX))!);
      const latest = Array.from({ length: RELEASES_KEPT }, (_, i) => last - i);
      const expected = new Set([...latest, current, previous].filter((number) => number > 0));
      const kept = [...store.keys()].filter((key) => key.startsWith(RELEASES_PREFIX));
      const numbers = kept.map((key) => Number(key.slice(`${RELEASES_PREFIX}${PREFIX}`.length)));
      expect(numbers.sort((a, b) => a - b)).toEqual([...expected].sort((a, b) => a - b));
    }),
  );
});
