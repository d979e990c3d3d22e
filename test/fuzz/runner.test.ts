import { describe, expect, it } from 'vitest';
import { fuzz, type Target } from './runner.ts';

/** Creates a target with a planted bug, for testing the runner itself. */
const createTarget = (run: Target['run']): Target => ({ name: 'planted', executions: 1, weight: 1, run });

describe('the fuzz runner', () => {
  it('reports seeds only for errors, rejections and hangs', async () => {
    const thrown = await fuzz(
      createTarget((gen) => {
        if (gen.int(50) === 7) throw new TypeError('planted');
      }),
      1000,
      200,
    );
    expect(thrown.crashes.length).toBeGreaterThan(0);
    const seed = Number(/^planted:(\d+): TypeError: planted/.exec(thrown.crashes[0]!)![1]);
    const replayed = await fuzz(
      createTarget((gen) => {
        if (gen.int(50) === 7) throw new TypeError('planted');
      }),
      seed,
      1,
    );
    expect(replayed.crashes).toHaveLength(1);

    const rejected = await fuzz(
      createTarget(async () => Promise.reject(new Error('later'))),
      1,
      3,
    );
    expect(rejected.crashes).toHaveLength(3);

    const slow = await fuzz(
      createTarget(() => {
        const { user, system } = process.cpuUsage();
        for (let used = 0; used < 300_000;) {
          const now = process.cpuUsage();
          used = now.user + now.system - user - system;
        }
      }),
      5,
      1,
      200,
    );
    expect(slow.hangs).toEqual([expect.stringMatching(/^planted:5: \d+ ms$/)]);

    const clean = await fuzz(
      createTarget(() => {}),
      1,
      100,
    );
    expect(clean).toMatchObject({ executions: 100, crashes: [], hangs: [] });
  });
});
