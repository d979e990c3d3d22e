/** Tests instances that read a part of a released prefix. */
import { describe, expect, it } from 'vitest';
import { CONCURRENT_TEST_OPTIONS, Fleet, PREFIX, waitUntil } from './fleet.ts';

const OUTER = '/config/';

describe('a release that encloses the prefix of a group', CONCURRENT_TEST_OPTIONS, () => {
  const publish = (fleet: Fleet, pool: string, flags = '') =>
    fleet.ctl(`config publish ${OUTER} web/pool=${pool} -m Test ${flags}`.trim());

  it('covers running instances with its canaries, pauses and hints', async (context) => {
    const fleet = await Fleet.start(context);
    await fleet.ctlOk(`put ${PREFIX}pool 10`);
    await fleet.add('roster exec', 2);
    await fleet.waitUntilSettled();
    expect((await publish(fleet, '10', '--wait')).stdout).toContain('2 of 2 instances updated');

    fleet.setFault('15', 'crashing');
    expect(await publish(fleet, '15', '--canary 1 --promote-after 1s')).toMatchObject({ code: 1 });
    expect(await publish(fleet, '20', '--canary 1 --promote-after 1s --wait')).toMatchObject({ code: 0 });
    await fleet.waitUntilServing('20');
    await fleet.waitForReports();

    await fleet.ctlOk(`config pause ${OUTER}`);
    fleet.setFault('30', 'crashing');
    await publish(fleet, '30');
    await fleet.waitForStatus('paused after 0 of 2', `rosterctl config resume ${OUTER}\n`);
    expect(fleet.listInstancesByEvent('30')).toEqual([]);

    await fleet.ctlOk(`config resume ${OUTER}`);
    await fleet.waitForStatus(`rosterctl config rollback ${OUTER}\n`, `rosterctl config resume ${PREFIX}\n`);
    fleet.setFault('30', 'none');
    expect(await fleet.ctlOk(`config resume ${PREFIX} --wait`)).toContain('2 of 2 instances updated');
  });

  it('names the instances that may not read it during a pause, and still updates them', async (context) => {
    const fleet = await Fleet.start(context);
    await publish(fleet, '10');
    for (const line of [
      `user add part:pw --preset application --prefix ${PREFIX}`,
      `user add whole:pw --preset application --prefix ${OUTER}`,
      'user add root:pw',
      'auth enable',
    ])
      await fleet.ctlOk(line);
    fleet.user = 'root';
    await fleet.add('roster exec', 1, { user: 'part' });
    await fleet.add('roster exec', 1, { user: 'whole' });
    await fleet.waitUntilSettled();
    await fleet.ctlOk(`config pause ${OUTER}`);
    await waitUntil(async () =>
      expect((await fleet.ctl(`config status ${OUTER}`)).stderr).toContain('ignore the pause:\n  web-1\n'),
    );
    await fleet.ctlOk(`config resume ${OUTER}`);
    expect(await publish(fleet, '20', '--wait')).toMatchObject({ code: 0 });
    expect(await fleet.fetchServedValues()).toEqual(['20', '20']);
    for (const { process } of fleet.instances) expect(process.stderr).not.toMatch(/permission/);
  });
});
