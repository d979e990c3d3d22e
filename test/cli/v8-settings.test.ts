import { spawnSync } from 'node:child_process';
import { describe, expect, it } from 'vitest';
import { buildV8Flags } from '../../cli/v8-settings.ts';

describe('V8 settings', () => {
  it('are supported by this Node.js version and can be set after startup', () => {
    const flags = buildV8Flags([]);
    const program = `for (const flag of ${JSON.stringify(flags)}) v8.setFlagsFromString(flag); gc()`;
    const { status, stderr } = spawnSync(process.execPath, ['--expose-gc', '-e', program], { encoding: 'utf8' });
    expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
  });

  it('do not override flags set by the operator', () => {
    const flags = buildV8Flags(['--minor-gc-task-trigger=50', '--heap_growing_percent=20']).join(' ');
    expect(flags).toContain('--no-parallel-scavenge');
    expect(flags).not.toMatch(/minor-gc|heap-growing/);
    expect(buildV8Flags(['--parallel-scavenge'])).not.toContain('--no-parallel-scavenge');
  });
});
