import { expect, it } from 'vitest';

// Signal 0 is never delivered, so these calls are harmless even without the guard.
it('rejects a signal to the process group of the test run', () => {
  expect(() => process.kill(Number(''), 0)).toThrow('PID 0 would signal the whole test run');
  expect(() => process.kill(-Number(''), 0)).toThrow('PID 0 would signal the whole test run');
});

it('passes on signals to other processes', () => {
  expect(process.kill(process.pid, 0)).toBe(true);
});
