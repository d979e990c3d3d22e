/** The phases of a trial. */
import { sleep } from '../../lib/async/wait.ts';
import { median } from '../support/histogram.ts';
import { formatHost, startApplication } from './application.ts';
import { measureBaseline, savePreviousState } from './baseline.ts';
import { startCpuMeter } from './processes.ts';
import { type BenchmarkedProxy, startProxy } from './proxies.ts';
import { hasGoals, type ProxyMetrics, type RoutingResult, type RoutingTrial, type TrialFailure } from './trial.ts';
import { Waiter, WaitTimeout } from './waits.ts';
import { parseWrkReport, runWrk } from './wrk.ts';

const WARM_UP_SECONDS = 1;
const LOAD_SECONDS = 2;
const NEW_ROUTES = 3;
/** Traefik delays a change that follows another within 2 s. */
const TRAEFIK_THROTTLE_MS = 2_500;

export async function measure(trial: RoutingTrial): Promise<RoutingResult> {
  const metrics: ProxyMetrics = {};
  const failures: TrialFailure[] = [];
  const recordFailure = (error: Error): void =>
    void failures.push({ kind: error instanceof WaitTimeout ? 'timeout' : 'error', message: error.message });
  const [lastHost, newHost] = [formatHost(trial.hosts - 1), formatHost(trial.hosts + NEW_ROUTES - 1)];
  try {
    const proxy = await startProxy(trial, await startApplication());
    const wait = new Waiter(proxy, trial.timeoutMs);
    await wait.untilServed(lastHost);
    await wait.untilSettled();
    // The load comes first, because it outlasts the 2 s for which Traefik throttles changes after its start.
    Object.assign(metrics, await measureLoad(proxy, lastHost).catch(recordFailure));

    const times: number[] = [];
    for (let n = trial.hosts; n < trial.hosts + NEW_ROUTES; n++) {
      await Promise.all([wait.untilSettled(), times.length > 0 && sleep(TRAEFIK_THROTTLE_MS)]);
      if (hasGoals(trial.proxy)) savePreviousState(proxy);
      times.push(await wait.timeUntilServed(formatHost(n), () => proxy.addRoute(n)));
    }
    Object.assign(metrics, { newRouteMs: median(times) });
    if (hasGoals(trial.proxy)) Object.assign(metrics, await measureBaseline(trial.proxy, proxy, wait, newHost));
  } catch (error) {
    recordFailure(error as Error);
  }
  return { metrics, failures };
}

async function measureLoad(proxy: BenchmarkedProxy, host: string): Promise<ProxyMetrics> {
  await runWrk(proxy.port, host, WARM_UP_SECONDS);
  const readCpuMs = await startCpuMeter(() => proxy.listPids());
  const { requests, perSecond } = parseWrkReport(await runWrk(proxy.port, host, LOAD_SECONDS));
  return { perSecond, cpuUs: ((await readCpuMs()) * 1000) / requests };
}
