import { spawnSync } from 'node:child_process';
import { describe, expect, it } from 'vitest';
import { collectorFlags } from '../../server/programs/serve/garbage-collector.ts';

describe('the settings of the garbage collector', () => {
  it('are known to this Node.js, and can be changed while it runs', () => {
    const program = `for (const flag of ${JSON.stringify(collectorFlags([], 0))}) v8.setFlagsFromString(flag); gc()`;
    const { status, stderr } = spawnSync(process.execPath, ['--expose-gc', '-e', program], { encoding: 'utf8' });
    expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
  });

  it('leave alone what the operator has set', () => {
    const young = '--minor-gc-task-trigger=50';
    expect(collectorFlags([young, '--heap_growing_percent=20'], 0)).toEqual(['--no-parallel-scavenge']);
    expect(collectorFlags([young, '--parallel-scavenge'], 0)).toEqual(['--heap-growing-percent=300']);
  });

  it('collect the young generation early only while the load is calm', () => {
    expect(collectorFlags([], 0.3)).toContain('--minor-gc-task-trigger=15');
    expect(collectorFlags([], 0.9)).toContain('--minor-gc-task-trigger=80');
  });
});
