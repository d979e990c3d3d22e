/** Tests which findings halt a rollout of real processes. The tests write the findings, as a load balancer would. */
import { describe, expect, it, type TestContext } from 'vitest';
import { TRAFFIC_PREFIX } from '../../../model/traffic/prefix.ts';
import { formatGroupPrefix, SECTIONS } from '../../../model/rollouts/records.ts';
import { type Finding, formatFindingPrefix, formatTrafficKey } from '../../../model/traffic/records.ts';
import { CONCURRENT_TEST_OPTIONS, Fleet, type Instance, type InstanceOptions, PREFIX, waitUntil } from './fleet.ts';

const EVIDENCE = { own: { requests: 100, failures: 20 }, others: { requests: 900, failures: 0 } };

async function start(context: TestContext, size: number, options: InstanceOptions = {}): Promise<Fleet> {
  const fleet = await Fleet.start(context);
  await fleet.publishOk('10');
  await fleet.add('registrator exec', size, options);
  await fleet.waitUntilSettled();
  await fleet.waitForReports();
  return fleet;
}

const TICKET_KEY = `${formatGroupPrefix({ prefix: PREFIX, group: 'web' })}${SECTIONS.priorityQueue}test`;

const formatId = ({ name, port }: Instance): string => `${name}:web:${port}`;

async function report(fleet: Fleet, instance: string | undefined, fields: Partial<Finding> = {}): Promise<void> {
  const finding = { node: 'lb1', route: 'web.test', endpoints: ['a:1'], cause: 'status', sinceMs: 1 };
  const value = JSON.stringify({ ...finding, instance, evidence: EVIDENCE, ...fields });
  await fleet.ctlOk(`put ${formatFindingPrefix('web', instance)}1 ${value}`);
}

const clear = (fleet: Fleet) => fleet.ctlOk(`del --prefix ${formatTrafficKey('web', 'finding', '')}`);

/** Rolls out a change, and keeps it on probation with a ticket that no instance holds. */
async function rollOutOnProbation(fleet: Fleet, command: string): Promise<void> {
  await fleet.ctlOk(`put ${TICKET_KEY} {}`);
  await fleet.ctlOk(`config ${command}`);
  const { length } = fleet.instances;
  await fleet.waitForStatus(`running on ${length} of ${length} instance`);
}

/** Each instance has read the findings by the time that it has applied a later change. */
async function expectNoHalt(fleet: Fleet, instances = fleet.instances): Promise<void> {
  await rollOutOnProbation(fleet, `publish ${PREFIX} marker=1 -m Test`);
  for (const { process } of instances) expect(process.stderr).not.toMatch(/this instance failed \d+% of its requests/);
}

describe('a finding', CONCURRENT_TEST_OPTIONS, () => {
  it('halts a change until an operator accepts it', async (context) => {
    const fleet = await start(context, 2);
    const [first, second] = fleet.instances as [Instance, Instance];
    const counted = JSON.stringify({ node: 'lb1', routes: [], isCounted: true });
    expect((await fleet.publish('15', '--wait')).stderr).toContain('No load balancer is watching the requests to web.');
    await fleet.ctlOk(`put ${formatTrafficKey('web', 'routes', '1')} ${counted}`);
    expect((await fleet.publish('20', '--wait')).stderr).toContain('lb1 is watching the requests to web.\n');

    await rollOutOnProbation(fleet, `publish ${PREFIX} pool=25 -m Test`);
    await report(fleet, formatId(first));
    await fleet.waitForStatus(
      'web-1 failed 20% of its requests (20 of 100, mostly 5xx responses; the other instances failed 0%) and still runs the new values.',
      'failing requests then no longer halt this change',
    );
    await rollOutOnProbation(fleet, `resume ${PREFIX}`);
    await report(fleet, formatId(second));
    await expectNoHalt(fleet, [second]);
  });

  it('halts nothing if it is older than the restart, on a sticky route or about a whole route', async (context) => {
    const fleet = await start(context, 2);
    const [first, second] = fleet.instances as [Instance, Instance];
    await report(fleet, formatId(first));
    await rollOutOnProbation(fleet, `publish ${PREFIX} pool=20 -m Test`);
    await clear(fleet);
    await report(fleet, formatId(first));
    await report(fleet, formatId(second), { isSticky: true });
    await report(fleet, undefined);
    await expectNoHalt(fleet);
  });

  it("blocks a canary's promotion until a resume", async (context) => {
    const fleet = await start(context, 2);
    await fleet.ctlOk(`config publish ${PREFIX} pool=20 -m Test --canary instance=web-1 --wait`);
    await report(fleet, formatId(fleet.instances[0]!));
    await fleet.waitForStatus('still runs the new values');
    const refusal = await fleet.ctl(`config promote ${PREFIX}`);
    expect(refusal).toMatchObject({ code: 1, stderr: expect.stringContaining(`config resume ${PREFIX}`) });
    await fleet.ctlOk(`config resume ${PREFIX}`);
    await fleet.ctlOk(`config promote ${PREFIX} --wait`);
  });

  it('reverts another instance that is still in its turn', async (context) => {
    const fleet = await start(context, 1);
    await fleet.add('registrator exec', 1, { minHealthy: '1h' });
    await fleet.waitUntilServing('10');
    await fleet.ctlOk(`service drain web ${formatId(fleet.instances[0]!)} --force`);
    await fleet.publishOk('20');
    await fleet.waitUntilServing('20', '10');
    await fleet.ctlOk(`service resume web ${formatId(fleet.instances[0]!)}`);
    await fleet.waitUntilServing('20');
    await report(fleet, formatId(fleet.instances[0]!));
    await fleet.waitUntilServing('20', '10');
  });

  it('halts nothing after a rollback that skips a release', async (context) => {
    const fleet = await start(context, 1);
    for (const pool of ['20', '30']) await fleet.ctlOk(`config publish ${PREFIX} pool=${pool} -m Test --wait`);
    await rollOutOnProbation(fleet, `rollback ${PREFIX} --to 1`);
    await report(fleet, undefined);
    await expectNoHalt(fleet);

    await clear(fleet);
    await rollOutOnProbation(fleet, `publish ${PREFIX} pool=40 -m Test`);
    await report(fleet, undefined);
    await fleet.waitForStatus(
      'web-1 failed 20% of its requests (20 of 100, mostly 5xx responses) and still runs the new values.',
    );
  });

  it('halts nothing with --ignore-failing-requests, and --wait says so', async (context) => {
    const fleet = await start(context, 1, { flags: ['--ignore-failing-requests'] });
    await fleet.ctlOk(`put ${formatTrafficKey('web', 'routes', '1')} {"node":"lb1","routes":[],"isCounted":true}`);
    const { stdout, stderr } = await fleet.publish('20', '--wait -w json');
    expect(stderr).toContain('lb1 is watching the requests to web, but failures of web-1 halt nothing.');
    expect(JSON.parse(stdout.trim().split('\n').at(-1)!).watchers).toEqual([
      { service: 'web', loadBalancers: ['lb1'], exempt: ['web-1'] },
    ]);
    await rollOutOnProbation(fleet, `publish ${PREFIX} pool=30 -m Test`);
    await report(fleet, formatId(fleet.instances[0]!));
    await expectNoHalt(fleet);
  });

  it('needs a permission, which takes effect with the next change', async (context) => {
    const fleet = await Fleet.start(context);
    await fleet.publishOk('10');
    for (const line of [
      'user add root:pw',
      'user grant-role root root',
      `user add web:pw --preset application --prefix ${PREFIX}`,
      'user add web --preset agent --service web',
      `role revoke-permission roster:agent:web --prefix ${TRAFFIC_PREFIX}web/`,
      'auth enable',
    ])
      await fleet.ctlOk(line);
    fleet.user = 'root';
    await fleet.add('registrator exec', 1, { user: 'web' });
    await fleet.waitUntilSettled();
    await fleet.waitForReports();
    await fleet.ctlOk(`put ${formatTrafficKey('web', 'routes', '1')} {"node":"lb1","routes":[],"isCounted":true}`);
    expect(await fleet.publish('20', '--wait')).toMatchObject({
      code: 0,
      stderr: expect.stringContaining('halt nothing'),
    });

    await fleet.ctlOk('user add web --preset agent --service web');
    expect((await fleet.publish('30', '--wait')).stderr).toContain('lb1 is watching the requests to web.\n');
    await rollOutOnProbation(fleet, `publish ${PREFIX} pool=40 -m Test`);
    await report(fleet, formatId(fleet.instances[0]!));
    await waitUntil(async () => expect(await fleet.status()).toContain('web-1 failed 20% of its requests'));
  });
});
