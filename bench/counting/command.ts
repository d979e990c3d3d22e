/** `npm run bench -- counting`: measures the CPU time that counting requests costs the proxy and the renderer. */
import { parseArgs } from 'node:util';
import { parseCount, parseNames } from '../support/flags.ts';
import { findUnmetRequirement, runInSandbox } from '../support/sandbox.ts';
import { type CountingCosts, type CountingResult, type CountingTrial, PROXIES, RATE } from './trial.ts';

const help = `npm run bench -- counting [options]
  --proxies LIST   any of ${PROXIES.join(', ')} (default: all)
  --rounds 10      seconds of load on each setup, at ${RATE} requests per second and again at saturation
  --access-log     turn the access log on in both setups`;

const TRIAL_MAIN = new URL('trial-main.js', import.meta.url);
const ROUND_MS_MAX = 20_000;
const TRIAL_OVERHEAD_MS = 120_000;

export async function benchCounting(args: string[]): Promise<void> {
  const { values } = parseArgs({
    args,
    options: {
      proxies: { type: 'string' },
      rounds: { type: 'string', default: '10' },
      'access-log': { type: 'boolean', default: false },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return console.log(help);
  const proxies = parseNames('--proxies', values.proxies, PROXIES);
  const rounds = parseCount('--rounds', values.rounds);
  const unmetRequirement = findUnmetRequirement(['ip', 'wrk', 'nginx', ...proxies]);
  if (unmetRequirement !== undefined) throw new Error(unmetRequirement);
  console.log('Each pair of figures is without / with counting.');
  for (const proxy of proxies) {
    const trial: CountingTrial = { proxy, rounds, hasAccessLog: values['access-log'] };
    const result = await runInSandbox<CountingResult>(TRIAL_MAIN, trial, rounds * ROUND_MS_MAX + TRIAL_OVERHEAD_MS);
    console.log(formatComparison(`${proxy}, paced`, result.paced, RATE));
    console.log(formatComparison(`${proxy}, saturated`, result.saturated, result.saturated.counted.perSecond));
  }
}

function formatComparison(title: string, { plain, counted }: CountingCosts, perSecond: number): string {
  const formatPair = (name: keyof typeof plain, digits: number): string =>
    `${plain[name].toFixed(digits)} / ${counted[name].toFixed(digits)}`;
  const addedUs = counted.proxyUs + counted.rendererUs - plain.proxyUs - plain.rendererUs;
  return (
    `${title}: ${formatPair('perSecond', 0)} requests/s; µs per request: proxy ${formatPair('proxyUs', 1)}, ` +
    `renderer ${formatPair('rendererUs', 1)}; counting costs ${((addedUs * perSecond) / 10_000).toFixed(1)}% of a core`
  );
}
