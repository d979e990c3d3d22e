/** Tests groups that mix the last released version and this one, with the permissions of the former's presets. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, describe, expect, it, type TestContext } from 'vitest';
import type { listGrants } from '../../../model/access/presets.ts';
import { startEtcd } from '../../support/etcd.ts';
import { requirePeers } from '../../support/peers.ts';
import { LAST_RELEASED } from '../../support/released-versions.ts';
import { byTier, SOAK_ONLY } from '../../support/tier.ts';
import { buildVersion, hasCommit, type VersionBuild } from '../cluster/releases.ts';
import { CONCURRENT_TEST_OPTIONS, Fleet, PREFIX, waitUntil } from './fleet.ts';

type Store = 'Roster' | 'etcd';

const { commit, version } = LAST_RELEASED;
const STORES = byTier<Store[]>({ ci: ['Roster'], soak: ['Roster', 'etcd'] });

let old: VersionBuild;
let listOldGrants: typeof listGrants;

beforeAll(async () => {
  old = buildVersion(commit);
  listOldGrants = (await import(pathToFileURL(join(old.folder, 'dist/model/access/presets.js')).href)).listGrants;
});
afterAll(() => old?.remove());

/** web-1 runs the last released version, and the others run this version. All are serving `10`. */
async function startFleet(context: TestContext, store: Store, size: number): Promise<Fleet> {
  const fleet = await Fleet.start(
    context,
    store === 'Roster' ? undefined : startEtcd(requirePeers(context, store)[store]),
  );
  const grants = {
    publisher: listOldGrants('publisher', { prefix: [PREFIX] }),
    web: [...listOldGrants('application', { prefix: [PREFIX] }), ...listOldGrants('agent', { service: ['web'] })],
  };
  for (const [name, list] of Object.entries(grants)) {
    await fleet.ctlOk(`user add ${name}:pw`);
    // A role has one permission per range, so a second grant would replace the first.
    for (const access of new Set(list.map((grant) => grant.access))) {
      const role = `${name}-${access}`;
      for (const line of [`role add ${role}`, `user grant-role ${name} ${role}`]) await fleet.ctlOk(line);
      for (const { prefix } of list.filter((grant) => grant.access === access))
        await fleet.ctlOk(`role grant-permission --prefix ${role} ${access} ${prefix}`);
    }
  }
  for (const line of ['user add root:pw', 'auth enable']) await fleet.ctlOk(line);
  fleet.user = 'publisher';
  await fleet.publishOk('10');
  await fleet.add('registrator exec', 1, { user: 'web', main: old.main });
  await fleet.add('registrator exec', size - 1, { user: 'web' });
  await fleet.waitUntilSettled();
  await fleet.waitForReports();
  return fleet;
}

function expectNoPermissionProblems({ instances }: Fleet): void {
  for (const { process } of instances) expect(process.stderr).not.toMatch(/permission|denied|coordinat/i);
}

/** Runs the views of the older rosterctl while the store has a key that contains each of `keyParts`. */
async function expectOldCtlToRead(fleet: Fleet, keyParts: readonly string[]): Promise<void> {
  await waitUntil(async () => {
    const keys = await fleet.ctlOk('get --prefix --keys-only /_roster/', 'root');
    for (const part of keyParts) expect(keys).toContain(part);
  });
  const flags = `--endpoints ${fleet.endpoint} --user root:pw --dial-timeout 30s --command-timeout 30s`;
  const views = {
    'config status': /Release \d+: running on/,
    doctor: /members healthy|Warning: /,
    [`history ${PREFIX}`]: /Test/,
  };
  for (const [line, expected] of Object.entries(views)) {
    const args = [join(old.folder, 'dist/ctl/main.js'), ...`${flags} ${line}`.split(' ')];
    const output = await new Promise((resolve) =>
      execFile(process.execPath, args, (_error, stdout, stderr) => resolve(stdout + stderr)),
    );
    expect(output, line).toMatch(expected);
    expect(output, line).not.toMatch(/damaged|corrupt|unreadable|invalid|malformed/i);
  }
}

describe.skipIf(!hasCommit(commit)).each(STORES)(`with ${version} on %s`, CONCURRENT_TEST_OPTIONS, (store) => {
  it('rolls out, rolls back a halt, pauses, and waits for a drained instance of either version', async (context) => {
    const fleet = await startFleet(context, store, 2);
    expect(await fleet.ctlOk(`config publish ${PREFIX} pool=20 -m Test --wait`)).toContain('2 of 2 instances updated');
    expect(await fleet.fetchServedValues()).toEqual(['20', '20']);

    fleet.setFault('30', 'crashing');
    expect(await fleet.publish('30', '--wait')).toMatchObject({ code: 1, stderr: expect.stringContaining('halted') });
    await fleet.waitUntilServing('20');
    await fleet.ctlOk(`config rollback ${PREFIX} --wait`);
    expect(await fleet.fetchServedValues()).toEqual(['20', '20']);
    expect(new Set(fleet.listInstancesByEvent('30')).size).toBe(1);

    await fleet.ctlOk(`config pause ${PREFIX}`);
    await fleet.publishOk('40');
    await fleet.waitForStatus('Rollout of web: paused');
    await expectOldCtlToRead(fleet, [`${PREFIX}pause`, `${PREFIX}failed`]);
    expect(fleet.listInstancesByEvent('40')).toEqual([]);
    expect(await fleet.ctlOk(`config resume ${PREFIX} --wait`)).toContain('2 of 2 instances updated');
    expect(await fleet.fetchServedValues()).toEqual(['40', '40']);

    for (const [drained, serving, pool] of [
      ['web-1', 'web-2', '50'],
      ['web-2', 'web-1', '60'],
    ] as const) {
      await fleet.ctlOk(`service drain web --node ${drained}`, 'root');
      const publishing = fleet.publish(pool, '--wait');
      await fleet.waitForStatus('Rollout of web: blocked', `${drained} (drained)`);
      expect(fleet.listInstancesByEvent(pool)).not.toContain(serving);
      await fleet.ctlOk(`service resume web --node ${drained}`, 'root');
      expect(await publishing).toMatchObject({ code: 0, stdout: expect.stringContaining('2 of 2 instances updated') });
      expect(await fleet.fetchServedValues()).toEqual([pool, pool]);
    }
    expectNoPermissionProblems(fleet);
  });

  it('records calls and crashes that the older rosterctl reads', SOAK_ONLY, async (context) => {
    const fleet = await startFleet(context, store, 3);
    const last = fleet.instances[2]!;

    // A call stays in the store only while its recipient does not answer.
    await fleet.ctlOk('service drain web --node web-1', 'root');
    last.process.child.kill('SIGSTOP');
    try {
      await fleet.publishOk('20');
      await fleet.waitForStatus('Rollout of web: blocked', 'web-3 (unresponsive)');
      await expectOldCtlToRead(fleet, ['/web/calls/', '/web/blocked/']);
    } finally {
      last.process.child.kill('SIGCONT');
    }
    await fleet.ctlOk('service resume web --node web-1', 'root');
    await fleet.waitUntilServing('20');
    await fleet.waitUntilSettled();
    expectNoPermissionProblems(fleet);

    fleet.setFault('20', 'crashing');
    for (let run = 0; run < 2; run++) {
      await fleet.restart(last);
      expect(await last.process.exited).toBe(3);
    }
    await fleet.waitForStatus('web-3 keeps crashing');
    await expectOldCtlToRead(fleet, ['/web/crashes/']);
    expectNoPermissionProblems(fleet);
  });
});
