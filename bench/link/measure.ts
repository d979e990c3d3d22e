/** Rejects if any request fails. */
import { readFileSync } from 'node:fs';
import { sendPaced } from '../counting/paced-load.ts';
import { APPLICATION_BODY, formatHost } from '../routes/application.ts';
import { startCpuMeter } from '../routes/processes.ts';
import { type BenchmarkedProxy, startProxy } from '../routes/proxies.ts';
import { Waiter } from '../routes/waits.ts';
import { createBridge, IsolatedHost } from '../support/site-host.ts';
import { type LinkTrial, PERIODS, type Period, RATE } from './trial.ts';

const PORT = 9000;
const START_TIMEOUT_MS = 60_000;
const WARM_UP_SECONDS = 3;
/** Unlike nginx, Node.js often leaves it to the proxy to close a connection first. */
const APPLICATION = `http.createServer((_, response) => response.end('${APPLICATION_BODY}')).listen(${PORT})`;

export async function measure({ proxy: name, periodSeconds }: LinkTrial): Promise<Period[]> {
  await createBridge();
  const host = await IsolatedHost.create('far', 2);
  host.start('application', [process.execPath, '-e', APPLICATION]);
  const proxy = await startProxy({ proxy: name, hosts: 1, timeoutMs: START_TIMEOUT_MS }, PORT, host.address);
  await new Waiter(proxy, START_TIMEOUT_MS).untilServed(formatHost(0));
  await measurePeriod(proxy, WARM_UP_SECONDS);
  const periods: Period[] = [];
  while (periods.length < PERIODS) periods.push(await measurePeriod(proxy, periodSeconds));
  return periods;
}

async function measurePeriod(proxy: BenchmarkedProxy, seconds: number): Promise<Period> {
  const readCpuMs = await startCpuMeter(() => proxy.listPids());
  const startMs = performance.now();
  for (let second = 0; second < seconds; second++) await sendPaced(proxy.port, formatHost(0), RATE);
  const requests = seconds * RATE;
  return {
    perSecond: (1_000 * requests) / (performance.now() - startMs),
    cpuUs: (1_000 * (await readCpuMs())) / requests,
    blockedPorts: Number(/\btw (\d+)/.exec(readFileSync('/proc/net/sockstat', 'utf8'))![1]),
  };
}
