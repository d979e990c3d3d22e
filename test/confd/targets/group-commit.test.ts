import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { GroupCommit } from '../../../confd/targets/group-commit.ts';

it('resolves only after a sync of the same path that began after the call', async () => {
  await fc.assert(
    fc.property(fc.scheduler(), fc.array(fc.constantFrom('a', 'b')), async (scheduler, paths) => {
      let written = 0;
      const durable = new Map<string, number>();
      const commit = new GroupCommit(async (path) => {
        durable.set(path, await scheduler.schedule(Promise.resolve(written)));
      });
      const write = async (path: string) => {
        await scheduler.schedule(Promise.resolve());
        const sequence = ++written;
        await commit.sync(path);
        expect(durable.get(path)).toBeGreaterThanOrEqual(sequence);
      };
      await scheduler.waitFor(Promise.all(paths.map(write)));
    }),
  );
});

it('reports a failure to all concurrent callers and coalesces later syncs', async () => {
  let syncs = 0;
  const commit = new GroupCommit(async () => {
    if (++syncs === 1) throw new Error('EIO');
  });
  const outcomes = async () => {
    const results = await Promise.allSettled(Array.from({ length: 16 }, () => commit.sync('a')));
    return [...new Set(results.map(({ status }) => status))];
  };
  expect(await outcomes()).toEqual(['rejected']);
  expect(await outcomes()).toEqual(['fulfilled']);
  expect(syncs).toBe(3);
});
