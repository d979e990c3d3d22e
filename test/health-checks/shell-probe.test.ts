import { expect, it } from 'vitest';
import { shellProbe } from '../../health-checks/shell-probe.ts';
import { silentLogger } from '../../lib/log/log.ts';
import { isRunning, readProcess } from '../../lib/process/process-table.ts';
import { WAIT_TIMEOUT_MS } from '../support/timeouts.ts';

function createProbe(command: string) {
  const outputs: string[] = [];
  const log = { ...silentLogger, info: (fields: object) => void outputs.push((fields as { output: string }).output) };
  return { outputs, probe: shellProbe(command, { env: { PATH: process.env.PATH, PASSWORD: 'hunter2' }, log }) };
}

it('runs with only the given environment', async () => {
  const { probe } = createProbe('test "$PASSWORD" = hunter2 && test -z "$VITEST"');
  await expect(probe.run(WAIT_TIMEOUT_MS)).resolves.toBeUndefined();
});

it('logs the output of a lasting failure once, and keeps it and the command out of the result', async () => {
  const { probe, outputs } = createProbe('echo $PASSWORD; exit 3');
  for (let i = 0; i < 2; i++) await expect(probe.run(WAIT_TIMEOUT_MS)).rejects.toThrow(/^exit status 3$/);
  expect([probe.text, outputs]).toEqual(['--check-cmd', ['hunter2']]);
});

it('kills the process group after the timeout', async () => {
  const { probe, outputs } = createProbe('sleep 600 & echo $!; wait');
  await expect(probe.run(2_000)).rejects.toThrow(/^timed out after 2 s$/);
  expect(outputs[0]).toMatch(/^\d+$/);
  const child = readProcess(Number(outputs[0]));
  expect(child !== undefined && isRunning(child)).toBe(false);
});
