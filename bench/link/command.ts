/** `npm run bench -- link`: checks that a request to another host costs the same after minutes of load, compared with Traefik. */
import { parseArgs } from 'node:util';
import { PROXIES } from '../routes/trial.ts';
import { parseCount, parseNames } from '../support/flags.ts';
import { findUnmetRequirement, runInSandbox } from '../support/sandbox.ts';
import { type LinkTrial, PERIODS, type Period, RATE } from './trial.ts';

const DEFAULT_PROXIES = 'traefik,nginx,haproxy';

const help = `npm run bench -- link [options]
  --proxies LIST   any of ${PROXIES.join(', ')} (default: ${DEFAULT_PROXIES})
  --seconds 60     length of each of the ${PERIODS} periods, at ${RATE} requests per second`;

const TRIAL_MAIN = new URL('trial-main.js', import.meta.url);
/** A proxy that cannot keep up makes the periods longer. */
const SLOWDOWN_MAX = 10;
const TRIAL_OVERHEAD_MS = 120_000;

export async function benchLink(args: string[]): Promise<void> {
  const { values } = parseArgs({
    args,
    options: {
      proxies: { type: 'string', default: DEFAULT_PROXIES },
      seconds: { type: 'string', default: '60' },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return console.log(help);
  const proxies = parseNames('--proxies', values.proxies, PROXIES);
  const periodSeconds = parseCount('--seconds', values.seconds);
  const unmetRequirement = findUnmetRequirement(['ip', 'nsenter', ...proxies]);
  if (unmetRequirement !== undefined) throw new Error(unmetRequirement);
  console.log(`Each proxy takes ${PERIODS} periods of ${periodSeconds} s. A failed request ends the run.`);
  const timeoutMs = SLOWDOWN_MAX * PERIODS * periodSeconds * 1_000 + TRIAL_OVERHEAD_MS;
  let traefikUs: number | undefined;
  for (const proxy of proxies) {
    const periods = await runInSandbox<Period[]>(TRIAL_MAIN, { proxy, periodSeconds } satisfies LinkTrial, timeoutMs);
    const list = (name: keyof Period): string => periods.map((period) => period[name].toFixed(0)).join(' / ');
    const meanUs = periods.reduce((sum, { cpuUs }) => sum + cpuUs, 0) / PERIODS;
    const ratio = traefikUs === undefined ? '' : ` (${(meanUs / traefikUs).toFixed(2)} of Traefik's)`;
    if (proxy === 'traefik') traefikUs = meanUs;
    console.log(
      `${proxy}: ${list('perSecond')} requests/s; ${list('cpuUs')} µs per request${ratio}; ${list('blockedPorts')} blocked ports`,
    );
  }
}
