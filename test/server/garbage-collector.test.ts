import { spawnSync } from 'node:child_process';
import { describe, expect, it } from 'vitest';
import { collectorFlags } from '../../server/programs/serve/garbage-collector.ts';

describe('the settings of the garbage collector', () => {
  it('are known to this Node.js, and can be changed while it runs', () => {
    const program = `for (const flag of ${JSON.stringify(collectorFlags([]))}) v8.setFlagsFromString(flag); gc()`;
    const { status, stderr } = spawnSync(process.execPath, ['--expose-gc', '-e', program], { encoding: 'utf8' });
    expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
  });

  it('leave alone what the operator has set', () => {
    expect(collectorFlags(['--heap_growing_percent=20'])).toEqual(['--no-parallel-scavenge']);
    expect(collectorFlags(['--parallel-scavenge'])).toEqual(['--heap-growing-percent=300']);
  });
});
