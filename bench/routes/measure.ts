/** The phases of a trial. */
import { sleep } from '../../lib/async/wait.ts';
import { median } from '../support/histogram.ts';
import { formatHost, isServed, startApplication } from './application.ts';
import { measureBaseline, savePreviousState } from './baseline.ts';
import { startCpuMeter } from './processes.ts';
import { type BenchmarkedProxy, startProxy } from './proxies.ts';
import {
  CHANGES,
  hasBaseline,
  type ProxyMetrics,
  type RoutingResult,
  type RoutingTrial,
  type TrialFailure,
} from './trial.ts';
import { Waiter, WaitTimeout } from './waits.ts';
import { parseWrkReport, runWrk } from './wrk.ts';

const WARM_UP_SECONDS = 1;
const LOAD_SECONDS = 2;
const HANDSHAKES = 400;
const HANDSHAKE_CLIENTS = 4;
/** Traefik delays a change that follows another within 2 s. */
const TRAEFIK_THROTTLE_MS = 2_500;

export async function measure(trial: RoutingTrial): Promise<RoutingResult> {
  const metrics: ProxyMetrics = {};
  const failures: TrialFailure[] = [];
  const recordFailure = (error: Error): void =>
    void failures.push({ kind: error instanceof WaitTimeout ? 'timeout' : 'error', message: error.message });
  const [lastHost, newHost] = [formatHost(trial.hosts - 1), formatHost(trial.hosts + CHANGES - 1)];
  try {
    const proxy = await startProxy(trial, await startApplication());
    const wait = new Waiter(proxy, trial.timeoutMs);
    await wait.untilServed(lastHost);
    await wait.untilSettled();
    Object.assign(metrics, await (trial.https ? measureHandshakes : measureLoad)(proxy, lastHost).catch(recordFailure));

    const timeChanges = async (time: (round: number) => Promise<number>): Promise<number> => {
      const times: number[] = [];
      while (times.length < CHANGES) {
        await Promise.all([wait.untilSettled(), sleep(TRAEFIK_THROTTLE_MS)]);
        times.push(await time(times.length));
      }
      return median(times);
    };
    const newInstanceMs = await timeChanges((round) => {
      const ip = `127.0.0.${2 + round}`;
      return wait.timeUntilServed(formatHost(0), () => proxy.addInstance(0, ip), ip);
    });
    Object.assign(metrics, { newInstanceMs });
    const newRouteMs = await timeChanges((round) => {
      const n = trial.hosts + round;
      if (hasBaseline(trial.proxy)) savePreviousState(proxy);
      return wait.timeUntilServed(formatHost(n), () => proxy.addInstance(n));
    });
    Object.assign(metrics, { newRouteMs });
    if (hasBaseline(trial.proxy)) Object.assign(metrics, await measureBaseline(trial.proxy, proxy, wait, newHost));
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

/** No connection resumes a session. */
async function measureHandshakes(proxy: BenchmarkedProxy, host: string): Promise<ProxyMetrics> {
  const connect = async (count: number): Promise<void> => {
    for (let sent = 0; sent < count; sent++) if (!(await isServed(proxy, host))) throw new Error('a request failed');
  };
  await connect(HANDSHAKES / HANDSHAKE_CLIENTS);
  const readCpuMs = await startCpuMeter(() => proxy.listPids());
  await Promise.all(Array.from({ length: HANDSHAKE_CLIENTS }, () => connect(HANDSHAKES / HANDSHAKE_CLIENTS)));
  return { handshakeUs: ((await readCpuMs()) * 1000) / HANDSHAKES };
}
