/** Loads both load balancers in turns of a second, so that a slow period on the host affects both. */
import { rpcs } from '../../core/rpc/table.ts';
import { sleep } from '../../lib/async/wait.ts';
import { formatHost, isServed, startApplication } from '../routes/application.ts';
import { listDescendants, startCpuMeter } from '../routes/processes.ts';
import { buildPuts } from '../routes/proxies.ts';
import { parseWrkReport, runWrk, type WrkResult } from '../routes/wrk.ts';
import { sendInBatches } from '../support/batches.ts';
import { startServers } from '../support/servers.ts';
import { type Balancer, startBalancer } from './balancer.ts';
import { sendPaced } from './paced-load.ts';
import { type CountingCosts, type CountingResult, type CountingTrial, RATE, type RequestCost } from './trial.ts';

const HOST = formatHost(0);
const POLL_MS = 100;
const POLLS_MAX = 300;
const WARM_UP_ROUNDS = 3;
/** Lets the renderer read the last requests. */
const SETTLE_MS = 1_500;

export async function measure(trial: CountingTrial): Promise<CountingResult> {
  const applicationPort = await startApplication();
  const { members } = await startServers('roster', 1);
  const endpoint = `http://127.0.0.1:${members[0]!.port}`;
  const url = `${endpoint}${rpcs.txn.http[0]}`;
  await sendInBatches('POST', url, [0], () => ({ success: buildPuts(0, applicationPort) }));
  const balancers = [await startBalancer(trial, endpoint, false), await startBalancer(trial, endpoint, true)];
  for (const { port } of balancers) await waitUntilServed(port);
  const pace = (port: number): Promise<WrkResult> => sendPaced(port, HOST, RATE);
  await compare(balancers, WARM_UP_ROUNDS, pace);
  const paced = await compare(balancers, trial.rounds, pace);
  const saturated = await compare(balancers, trial.rounds, async (port) => parseWrkReport(await runWrk(port, HOST, 1)));
  const [isPlainCounting, isCounting] = await Promise.all(balancers.map(hasCounted));
  if (isPlainCounting || !isCounting) throw new Error('only the second load balancer must count requests');
  return { paced, saturated };
}

async function waitUntilServed(port: number): Promise<void> {
  for (let polls = 0; !(await isServed({ port }, HOST)); polls++) {
    if (polls === POLLS_MAX) throw new Error('the proxy does not serve the route');
    await sleep(POLL_MS);
  }
}

async function hasCounted({ metricsPort }: Balancer): Promise<boolean> {
  const metrics = await (await fetch(`http://127.0.0.1:${metricsPort}/metrics`)).text();
  return metrics.includes('roster_confd_route_responses_total{');
}

/** The CPU time includes the turns in which a load balancer is idle. */
async function compare(
  balancers: readonly Balancer[],
  rounds: number,
  send: (port: number) => Promise<WrkResult>,
): Promise<CountingCosts> {
  const runs = await Promise.all(
    balancers.map(async ({ port, rendererPid }) => ({
      port,
      loads: [] as WrkResult[],
      readProxyMs: await startCpuMeter(() => listDescendants(rendererPid)),
      readRendererMs: await startCpuMeter(() => [rendererPid]),
    })),
  );
  for (let round = 0; round < rounds; round++) for (const { port, loads } of runs) loads.push(await send(port));
  await sleep(SETTLE_MS);
  const [plain, counted] = await Promise.all(
    runs.map(async ({ loads, readProxyMs, readRendererMs }): Promise<RequestCost> => {
      const requests = loads.reduce((sum, load) => sum + load.requests, 0);
      return {
        perSecond: loads.reduce((sum, load) => sum + load.perSecond, 0) / rounds,
        proxyUs: (1_000 * (await readProxyMs())) / requests,
        rendererUs: (1_000 * (await readRendererMs())) / requests,
      };
    }),
  );
  return { plain: plain!, counted: counted! };
}
