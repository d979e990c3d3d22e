import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';

const built = new URL('../../../dist/lib/host/cpu-time.js', import.meta.url);

it('keeps working if the first timeout of a process comes at once', () => {
  const script = `
    const { runWithCpuLimit } = await import('${built.href}');
    runWithCpuLimit(() => { for (;;); }, 0.1);
    process.stdout.write(runWithCpuLimit(() => 'done', 10_000).result);`;
  expect(execFileSync(process.execPath, ['--input-type=module', '-e', script], { encoding: 'utf8' })).toBe('done');
});
