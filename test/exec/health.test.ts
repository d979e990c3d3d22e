import { createServer } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { watchLocalHealth } from '../../exec/health.ts';
import { silentLogger } from '../../lib/log/log.ts';
import { freePort } from '../support/ports.ts';

it('reports a command as healthy only while it listens on its port', async () => {
  const [port, controller, server] = [await freePort(), new AbortController(), createServer((socket) => socket.end())];
  const reports: boolean[] = [];
  const watching = watchLocalHealth(port, [], silentLogger)!(
    controller.signal,
    (isHealthy) => reports.push(isHealthy),
    {},
  );
  onTestFinished(() => {
    controller.abort();
    server.close();
    return watching;
  });
  const waitFor = (expected: boolean[]) => expect.poll(() => reports, { timeout: 30_000 }).toEqual(expected);
  server.listen(port, '127.0.0.1');
  await waitFor([true]);
  server.close();
  await waitFor([true, false]);
  server.listen(port, '127.0.0.1');
  await waitFor([true, false, true]);
});
