/** Tests rollouts with the presets' permissions, and with fewer. */
import { describe, expect, it } from 'vitest';
import { listGrants, type Preset } from '../../../model/access/presets.ts';
import { requirePeers } from '../../support/peers.ts';
import { SOAK_ONLY } from '../../support/tier.ts';
import { CONCURRENT_TEST_OPTIONS, Fleet, PREFIX, waitUntil } from './fleet.ts';

const SHARED_PREFIX = '/config/shared/';
const PAY_PREFIX = '/config/pay/';

describe('with authentication', CONCURRENT_TEST_OPTIONS, () => {
  /** Creates the users and enables authentication. Grants whose prefix starts with `omit` are skipped. */
  async function addUsers(fleet: Fleet, users: Record<string, [Preset, string[], omit?: string]>): Promise<void> {
    for (const [name, [preset, prefix, omit]] of Object.entries(users)) {
      for (const line of [`user add ${name}:pw`, `role add ${name}`, `user grant-role ${name} ${name}`])
        await fleet.ctlOk(line);
      for (const grant of listGrants(preset, { prefix })) {
        if (omit === undefined || !grant.prefix.startsWith(omit))
          await fleet.ctlOk(`role grant-permission --prefix ${name} ${grant.access} ${grant.prefix}`);
      }
    }
    for (const line of ['user add root:pw', 'auth enable']) await fleet.ctlOk(line);
    fleet.user = 'publisher';
  }

  it.for(['Roster', 'etcd'])('the presets can roll out, halt and resume on %s', async (store, context) => {
    requirePeers(context, 'curl');
    const fleet = await (store === 'etcd' ? Fleet.startOnEtcd(context) : Fleet.start(context));
    await addUsers(fleet, {
      publisher: ['publisher', [PREFIX]],
      application: ['application', [PREFIX]],
      renderer: ['renderer', [PREFIX]],
    });
    await fleet.publishOk('10');
    await fleet.add('roster exec', 1, { user: 'application', flags: ['--rollout-group', 'web'] });
    await fleet.add('exec_cmd', 1, { user: 'renderer' });
    await fleet.waitUntilSettled();
    fleet.setFault('20', 'crashing');
    expect(await fleet.publish('20', '--wait')).toMatchObject({ code: 1, stderr: expect.stringContaining('halted') });
    await fleet.waitUntilServing('10');
    expect(new Set(fleet.listInstancesByEvent('20')).size).toBe(1);
    fleet.setFault('20', 'none');
    expect(await fleet.ctlOk(`config resume ${PREFIX} --wait`)).toContain('2 of 2 instances updated');
    expect(await fleet.fetchServedValues()).toEqual(['20', '20']);
    for (const { process } of fleet.instances) expect(process.stderr).not.toMatch(/permission|coordinat/);
  });

  it('a team that shares the first prefix neither halts nor delays a rollout', SOAK_ONLY, async (context) => {
    const fleet = await Fleet.start(context);
    await addUsers(fleet, {
      publisher: ['publisher', [PREFIX]],
      web: ['application', [SHARED_PREFIX, PREFIX]],
      pay: ['application', [SHARED_PREFIX, PAY_PREFIX]],
    });
    for (const line of [`${SHARED_PREFIX} region=a`, `${PAY_PREFIX} pool=pay`, `${PREFIX} pool=10`])
      await fleet.ctlOk(`config publish ${line} -m Test`, 'root');
    const flags = ['--rollout-group', 'same'];
    await fleet.add('roster exec', 2, { user: 'web', prefixes: [SHARED_PREFIX, PREFIX], flags });
    await fleet.add('roster exec', 2, { user: 'pay', prefixes: [SHARED_PREFIX, PAY_PREFIX], flags });
    await fleet.waitUntilServing('10', '10', 'pay', 'pay');
    await fleet.waitUntilSettled(2);

    // One `pay` instance holds its turn for a shared change until the test ends.
    fleet.setFault('pay', 'hanging');
    await fleet.ctlOk(`config publish ${SHARED_PREFIX} region=b -m Test`, 'root');
    await waitUntil(() =>
      expect([fleet.listInstancesByEvent('pay').length, fleet.listInstancesByEvent('10').length]).toEqual([3, 4]),
    );
    expect(await fleet.publish('20', '--wait')).toMatchObject({ code: 0 });

    fleet.setFault('bad', 'crashing');
    const halt = await fleet.ctl(`config publish ${PAY_PREFIX} pool=bad -m Test --wait`, 'root');
    expect(halt.stderr).toContain('halted');
    expect(await fleet.publish('30', '--wait')).toMatchObject({ code: 0 });
    expect((await fleet.fetchServedValues()).slice(0, 2)).toEqual(['30', '30']);
    const record = `/_roster/subscribers/${PREFIX}/rollouts/same/turns/alive/x`;
    expect((await fleet.ctl(`put ${record} x`, 'pay')).stderr).toContain('permission denied');
  });

  it('names the instances that cannot see a pause', async (context) => {
    const fleet = await Fleet.start(context);
    await addUsers(fleet, {
      publisher: ['publisher', [PREFIX]],
      application: ['application', [PREFIX]],
      blind: ['application', [PREFIX], '/_roster/releases/'],
    });
    await fleet.publishOk('10');
    await fleet.add('roster exec', 1, { user: 'application' });
    await fleet.add('roster exec', 1, { user: 'blind' });
    const warning = `and so ignore the pause:\n  ${fleet.instances[1]!.name}\n`;
    await waitUntil(async () => expect((await fleet.ctl(`config pause ${PREFIX}`)).stderr).toContain(warning));
    expect((await fleet.ctl(`config status ${PREFIX}`)).stderr).toContain(warning);
  });

  it('a renderer without max_parallel takes turns only if it has permission, and never warns', async (context) => {
    const fleet = await Fleet.start(context);
    await addUsers(fleet, {
      publisher: ['publisher', [PREFIX]],
      renderer: ['renderer', [PREFIX]],
      reader: ['renderer', [PREFIX], '/_roster/subscribers/'],
    });
    await fleet.publishOk('10');
    for (const user of ['renderer', 'reader'])
      await fleet.add('exec_cmd', 1, { user, fields: 'min_healthy = "200ms"' });
    await fleet.waitUntilServing('10');
    await fleet.waitUntilSettled(1);
    await fleet.publishOk('20');
    await fleet.waitUntilServing('20');
    for (const { process } of fleet.instances) expect(process.stderr).not.toMatch(/"warn"|coordinat/);
  });

  it('an instance without permission warns once and restarts immediately', async (context) => {
    const fleet = await Fleet.start(context);
    await addUsers(fleet, {
      publisher: ['publisher', [PREFIX]],
      reader: ['application', [PREFIX], '/_roster/subscribers/'],
    });
    await fleet.publishOk('10');
    await fleet.add('roster exec', 2, { user: 'reader', minHealthy: '1h' });
    await fleet.add('exec_cmd', 1, { user: 'reader', fields: 'max_parallel = 1\nmin_healthy = "1h"' });
    for (const pool of ['20', '30', '40']) {
      await fleet.waitUntilServing(`${Number(pool) - 10}`);
      await fleet.publishOk(pool);
    }
    await fleet.waitUntilServing('40');
    for (const { process: actor } of fleet.instances)
      expect(actor.stderr.match(/restarting without coordination/g)).toHaveLength(1);
    fleet.setFault('50', 'crashing');
    await fleet.publishOk('50');
    await waitUntil(() => expect(new Set(fleet.listInstancesByEvent('50')).size).toBe(3));
    await fleet.waitUntilServing('40');
  });
});
