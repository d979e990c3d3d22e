import { expect, it } from 'vitest';
import type { HaproxySession } from '../../../../confd/reload/haproxy/session.ts';
import { readWorker } from '../../../../confd/reload/haproxy/worker.ts';

const answer = (info: string) => ({ run: async () => [info] }) as unknown as HaproxySession;

it('does not take a new worker of HAProxy 2.2 for an old one when its uptime ticks', async () => {
  const writtenMs = Date.now();
  expect((await readWorker(answer('Pid: 7\nUptime_sec: 1')))!.startMs).toBeGreaterThanOrEqual(writtenMs);
  expect((await readWorker(answer('Pid: 7\nUptime_sec: 600')))!.startMs).toBeLessThan(writtenMs);
});
