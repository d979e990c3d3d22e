/**
 * With nginx under load, a restart drops no request that an instance has accepted, and a bad change affects only one
 * instance, which recovers. The soak tier uses applications that take 3 s to start, and default flags except for the deadline that detects a
 * hang.
 */
import { afterAll, describe, expect, it, type TestContext } from 'vitest';
import { type RequestOutcome, startTraffic } from '../../../bench/outages/traffic.ts';
import { formatTable } from '../../../bench/report/tables.ts';
import { connect } from '../../../client/index.ts';
import { requirePeers } from '../../support/peers.ts';
import { byTier, TIER } from '../../support/tier.ts';
import {
  CONCURRENT_TEST_OPTIONS,
  Fleet,
  type InstanceOptions,
  PREFIX,
  SUPERVISOR_KINDS,
  type SupervisorKind,
  waitUntil,
} from './fleet.ts';
import { startHandWrittenProxy } from './hand-written-proxy.ts';

const METHODS = ['put', 'publish', 'promote', 'rollback'] as const;
const EFFECTS = ['valid', 'crashing', 'hanging'] as const;
type Step = readonly [method: (typeof METHODS)[number], effect: (typeof EFFECTS)[number]];

const ALL_STEPS = METHODS.flatMap((method) => EFFECTS.map((effect): Step => [method, effect]));
/** Covers every method with both a valid and a bad change. */
const CI_STEPS: Record<SupervisorKind, readonly Step[]> = {
  'registrator exec': [
    ['publish', 'valid'],
    ['put', 'hanging'],
  ],
  'roster exec': [
    ['put', 'valid'],
    ['promote', 'crashing'],
  ],
  exec_cmd: [
    ['promote', 'valid'],
    ['rollback', 'crashing'],
  ],
  reload_cmd: [
    ['rollback', 'valid'],
    ['publish', 'hanging'],
  ],
};
const OPTIONS = byTier<InstanceOptions>({
  // nginx must stop skipping one instance before the next restarts. It rounds the template's fail_timeout up to 3 s.
  ci: { startMs: 300, minHealthy: '3s', deadline: '8s' },
  soak: { startMs: 3_000, minHealthy: null, deadline: '20s' },
});

const rows: string[][] = [];
afterAll(() => {
  const head = ['Kind', 'Instances', 'Method', 'Change', 'Requests', 'Failed', 'Restarted', 'Seconds'];
  if (TIER === 'soak') console.log(formatTable(head, rows.toSorted(compareFleets), [1, 4, 5, 6, 7]));
});

const compareFleets = (a: string[], b: string[]): number => a[0]!.localeCompare(b[0]!);

/** The time locates a request in the logs, and the duration distinguishes a timeout from an error. */
const describeRequest = ({ sentMs, endedMs }: RequestOutcome): string =>
  `sent at ${new Date(performance.timeOrigin + sentMs).toISOString()}, took ${Math.round(endedMs - sentMs)} ms`;

/**
 * The kernel resets a connection that is still in the accept queue when the program closes its port, and the proxy must
 * not repeat that request. A request that the program has read and dropped causes a different error.
 */
const countResets = (fleet: Fleet): number =>
  fleet.read('proxy/error.log').match(/\(104: Connection reset by peer\) while reading response header/g)?.length ?? 0;

/** Registers the instances without health checks, so nginx keeps sending requests to an instance while it restarts. */
async function register(fleet: Fleet, context: TestContext): Promise<void> {
  const client = connect(fleet.endpoint);
  context.onTestFinished(() => client.close());
  for (const { name: id, port } of fleet.instances)
    await client.register('web', { id, port, address: '127.0.0.1', tags: ['blue'], attrs: { zone: 'a' } });
}

/**
 * Applies a change and waits until the rollout completes or halts. `release` is the number of the release that contains
 * `pool`.
 */
async function applyChange(fleet: Fleet, [method, effect]: Step, pool: string, release: number): Promise<void> {
  if (method === 'put') {
    await fleet.ctlOk(`put ${PREFIX}pool ${pool}`);
    if (effect !== 'valid') {
      await waitUntil(async () => expect(await fleet.status()).toContain('halted'));
      return;
    }
    await fleet.waitUntilServing(pool);
    return fleet.waitUntilSettled();
  }
  const args = { publish: ` pool=${pool} -m Test`, promote: '', rollback: ` --to ${release} --force` }[method];
  expect(await fleet.ctl(`config ${method} ${PREFIX}${args} --wait`)).toMatchObject(
    effect === 'valid' ? { code: 0 } : { code: 1, stderr: expect.stringContaining('the rollout halted') },
  );
  if (effect === 'valid') expect(new Set(await fleet.fetchServedValues())).toEqual(new Set([pool]));
}

describe.each(byTier({ ci: [2], soak: [2, 10] }))('%i instances', (size) => {
  it.for(SUPERVISOR_KINDS)('keep serving through changes under %s', CONCURRENT_TEST_OPTIONS, async (kind, context) => {
    const { nginx } = requirePeers(context, 'nginx', 'curl');
    const steps = byTier({ ci: CI_STEPS[kind], soak: ALL_STEPS });
    const fleet = await Fleet.start(context);
    // Give each step an earlier release to roll back to.
    for (const pool of [...steps.map((step) => step.join('-')), 'first']) await fleet.publishOk(pool);
    await fleet.add(kind, size, OPTIONS);
    await fleet.waitUntilServing('first');
    if (kind !== 'registrator exec') await register(fleet, context);
    const [port] = await Promise.all([
      startHandWrittenProxy(fleet, { proxy: 'nginx', program: nginx, name: 'proxy' }, context),
      fleet.waitUntilSettled(),
      fleet.waitForReports(),
    ]);

    let good = 'first';
    for (const [index, step] of steps.entries()) {
      const [[method, effect], pool, startMs] = [step, step.join('-'), performance.now()];
      const earlierResets = countResets(fleet);
      const stopTraffic = startTraffic('127.0.0.1', port);
      context.onTestFinished(async () => {
        await stopTraffic();
      });
      if (method === 'promote') await fleet.ctlOk(`config publish ${PREFIX} pool=${pool} -m Test --canary 1 --wait`);
      const canaries = fleet.listInstancesByEvent(pool);
      expect(canaries).toHaveLength(method === 'promote' ? 1 : 0);
      const first = fleet.events.length;
      if (effect !== 'valid') fleet.setFault(pool, effect);
      await applyChange(fleet, step, pool, index + 1);
      if (effect === 'valid') good = pool;
      else await fleet.waitUntilServing(...fleet.instances.map(({ name }) => (canaries.includes(name) ? pool : good)));
      const restarted = new Set(fleet.events.slice(first).map((line) => line.split(' ')[0]));
      const seconds = Math.round((performance.now() - startMs) / 1_000);
      if (effect !== 'valid') await fleet.ctlOk(`config publish ${PREFIX} pool=${good} -m Undo --wait`);

      const outcomes = await stopTraffic();
      const failed = outcomes.filter(({ ok }) => !ok).map(describeRequest);
      const resets = countResets(fleet) - earlierResets;
      rows.push([kind, size, method, effect, outcomes.length, failed.length, restarted.size, seconds].map(String));
      context.expect
        .soft({ step, failed, restarted: restarted.size, reached: new Set(fleet.listInstancesByEvent(pool)).size })
        .toEqual({
          step,
          failed: Array(resets).fill(expect.any(String)),
          restarted: effect === 'valid' ? size - canaries.length : 1,
          reached: effect === 'valid' ? size : canaries.length + 1,
        });
      expect(outcomes.length).toBeGreaterThan(0);
    }
  });
});
