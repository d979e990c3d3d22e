/** Measures a rollout and its rollback behind generated routes. This asserts speed, so only the soak tier runs it. */
import { Agent } from 'node:http';
import { expect, it } from 'vitest';
import { DEFAULT_POLICY, findProbationMs } from '../../../model/rollouts/policy.ts';
import { requirePeers } from '../../support/peers.ts';
import { startRoster } from '../../support/roster.ts';
import { SOAK_ONLY } from '../../support/tier.ts';
import { Balancer } from '../routes/balancer.ts';
import { type Outcome, Visitor } from '../routes/visitor.ts';
import { Fleet, PREFIX } from './fleet.ts';

const HOST = 'web.localhost';
const REQUEST_INTERVAL_MS = 20;

it('rolls back ten instances in half the time of the rollout, and fails no request', SOAK_ONLY, async (context) => {
  const balancer = new Balancer('nginx', requirePeers(context, 'nginx').nginx);
  const starting = startRoster();
  const fleet = await Fleet.start(context, starting);
  await balancer.open(await starting);
  context.onTestFinished(() => balancer.close());
  context.onTestFailed(() => console.log(`proxy:\n${balancer.log.replace(/^.*" 200 .*\n/gm, '')}`));
  await fleet.publishOk('10');
  await fleet.add('registrator exec', 10, { minHealthy: null, flags: ['--route', HOST] });
  await fleet.waitUntilSettled();
  await fleet.waitForReports();
  await balancer.start();
  // Each request gets a new connection, because a reload of nginx closes idle ones.
  const [visitor, agent] = [new Visitor(balancer, HOST), new Agent({ keepAlive: false })];
  const send = () => visitor.send('/', { agent, headers: { connection: 'close' } });
  expect(await send()).toEqual({ status: 200, text: 'ok' });

  const measure = async (command: string, flags: string, pool: string): Promise<number> => {
    const requests: Promise<Outcome>[] = [];
    const [startMs, timer] = [performance.now(), setInterval(() => requests.push(send()), REQUEST_INTERVAL_MS)];
    context.onTestFinished(() => clearInterval(timer));
    await fleet.ctlOk(`config ${command} ${PREFIX} ${flags}`);
    // The probation follows the last turn, and is the same for both.
    const seconds = (performance.now() - startMs - findProbationMs(DEFAULT_POLICY)) / 1_000;
    clearInterval(timer);
    const failed = (await Promise.all(requests)).filter(({ status, text }) => status !== 200 || text !== 'ok');
    console.log(`${command}: ${seconds.toFixed(1)} s, ${failed.length} of ${requests.length} requests failed`);
    expect(await fleet.fetchServedValues()).toEqual(Array(10).fill(pool));
    expect.soft(failed, command).toEqual([]);
    return seconds;
  };
  const rolloutSeconds = await measure('publish', 'pool=20 -m Test --wait', '20');
  const rollbackSeconds = await measure('rollback', '--wait', '10');
  expect(rollbackSeconds).toBeLessThanOrEqual(rolloutSeconds / 2);
});
