/** Tests how operators pause, override and roll back rollouts of real processes, and learn of crashes. */
import { describe, expect, it, type TestContext } from 'vitest';
import { rosterMain } from '../../support/roster.ts';
import { CONCURRENT_TEST_OPTIONS, Fleet, type InstanceOptions, PREFIX, waitUntil } from './fleet.ts';

async function startPair(context: TestContext, options: InstanceOptions = {}): Promise<Fleet> {
  const fleet = await Fleet.start(context);
  await fleet.publishOk('10');
  await fleet.add('roster exec', 2, options);
  await fleet.waitUntilSettled();
  await fleet.waitForReports();
  return fleet;
}

async function readMetric({ endpoint }: Fleet, name: string): Promise<number> {
  const text = await (await fetch(`http://${endpoint}/metrics`)).text();
  return Number(new RegExp(`^roster_rollouts_${name} (\\d+)$`, 'm').exec(text)?.[1]);
}

describe('rosterctl', CONCURRENT_TEST_OPTIONS, () => {
  it('pauses rollouts until a resume or a rollback, and rolls back past failed releases', async (context) => {
    const fleet = await startPair(context);
    await fleet.ctlOk(`config pause ${PREFIX}`);
    expect(await fleet.status()).toMatch(/Changes will wait, because \S+ paused \/config\/web\/\./);
    for (const pool of ['20', '30']) {
      const { code, stderr } = await fleet.publish(pool, '--wait');
      expect([code, stderr]).toEqual([1, expect.stringMatching(/halted after 0 of 2 instances: \S+ paused/)]);
    }
    await fleet.restart(fleet.instances[0]!);
    await fleet.waitUntilServing('10');
    await fleet.ctlOk(`config resume ${PREFIX} --wait`);
    expect([fleet.listInstancesByEvent('20'), await fleet.fetchServedValues()]).toEqual([[], ['30', '30']]);

    for (const pool of ['40', '50']) {
      fleet.setFault(pool, 'crashing');
      expect((await fleet.publish(pool, '--wait')).stderr).toContain('exited with status 3');
    }
    const unrelated = await fleet.ctl(`config publish ${PREFIX} other=1 -m Unrelated`);
    expect(unrelated).toMatchObject({ code: 1, stderr: expect.stringContaining('release 5 of /config/web/ failed') });
    await fleet.ctlOk(`config pause ${PREFIX}`);
    const rollback = await fleet.ctl(`config rollback ${PREFIX} --wait`);
    expect(rollback).toMatchObject({ code: 0, stderr: expect.stringContaining('Skipping release 4, which failed.') });
    expect(await fleet.status()).toBe('Release 6: running on 2 of 2 instances.\n');
    expect(await fleet.fetchServedValues()).toEqual(['30', '30']);

    expect((await fleet.publish('40')).stderr).toContain('release 4 of /config/web/ failed');

    // A halt that drift has caused does not count against the release.
    await fleet.ctlOk(`put ${PREFIX}pool 40`);
    await waitUntil(async () => expect(await fleet.status()).toContain(`rollback ${PREFIX} --to 6 --force`));
    expect((await fleet.ctl(`config rollback ${PREFIX} --to 1`)).stderr).toContain('--to 6 --force');
    const { releases } = JSON.parse(await fleet.ctlOk(`history ${PREFIX} -w json`));
    const outcomes = releases.map(({ outcome }: { outcome?: string }) => outcome);
    expect(outcomes).toEqual([undefined, 'failed', 'failed', undefined, 'incomplete', undefined]);
  });

  it('restarts nothing during a pause, or with --wait if an instance takes no turns', async (context) => {
    const fleet = await startPair(context);
    const restart = `config restart ${PREFIX} --wait`;
    await fleet.ctlOk(`config pause ${PREFIX}`);
    expect(await fleet.ctl(restart)).toMatchObject({ code: 1, stderr: expect.stringContaining('config resume') });
    await fleet.ctlOk(`config resume ${PREFIX}`);
    await fleet.add('roster exec', 1, { flags: ['--max-parallel', '100%'] });
    await fleet.waitForStatus('running on 3 of 3');
    const { code, stderr } = await fleet.ctl(restart);
    expect([code, stderr]).toEqual([1, expect.stringMatching(/take no turns.*\n {2}web-3\n.*nothing was restarted/)]);
    expect(await fleet.ctlOk('get --prefix /_roster/releases/')).not.toContain('restart');
  });

  it('reports a blocked rollout everywhere, and overrides it for one change', async (context) => {
    const fleet = await startPair(context, { flags: ['--min-available', '2'] });
    for (const pool of ['20', '30']) {
      await fleet.publishOk(pool);
      await waitUntil(async () => {
        expect(await fleet.status()).toContain('needs 2 other serving instances to restart, and has 1.');
        expect(await fleet.ctl('failing')).toMatchObject({
          code: 1,
          stdout: expect.stringContaining('1 more instance to join'),
        });
        expect(await readMetric(fleet, 'blocked')).toBe(1);
      });
      expect(await fleet.ctl(`config resume ${PREFIX}`)).toMatchObject({
        code: 1,
        stderr: expect.stringContaining('--force'),
      });
      expect(fleet.listInstancesByEvent(pool)).toEqual([]);
      await fleet.ctlOk(`config resume ${PREFIX} --force --wait`);
      expect(await fleet.fetchServedValues()).toEqual([pool, pool]);
    }
  });

  it('reports a program that keeps crashing under a service manager, until its values change', async (context) => {
    const fleet = await Fleet.start(context);
    for (const pool of ['10', '20']) await fleet.publishOk(pool);
    const run = (status: number) => {
      const flags = `exec --endpoints ${fleet.endpoint} --config ${PREFIX} --instance web-1 -- sh -c`.split(' ');
      return fleet.spawn(process.execPath, [rosterMain, ...flags, `exit ${status}`]).exited;
    };
    expect([await run(0), await run(3)]).toEqual([0, 3]);
    expect((await fleet.ctl('failing')).code).toBe(0);
    // Under load, a wrapper can give up on the store, because the report must not delay the restart.
    await waitUntil(async () => {
      await run(3);
      expect(await readMetric(fleet, 'crashing')).toBe(1);
    });
    const lines = [
      'web-1 keeps crashing: it last exited with status 3',
      `release 2 of ${PREFIX}`,
      `config rollback ${PREFIX}\n`,
    ];
    for (const text of [await fleet.status(), (await fleet.ctl('failing')).stdout])
      for (const line of lines) expect(text).toContain(line);
    expect((await fleet.ctl(`config status ${PREFIX}`)).code).toBe(2);
    // The second change restores the values that the program crashed with, which must not revive the report.
    for (const command of [`rollback ${PREFIX}`, `publish ${PREFIX} pool=20 -m Retry`]) {
      await fleet.ctlOk(`config ${command}`);
      expect([(await fleet.ctl('failing')).code, await readMetric(fleet, 'crashing')], command).toEqual([0, 0]);
    }
    // The instance is between two restarts, and one more crash shows that the change has not cured it.
    await fleet.publishOk('30');
    await waitUntil(async () => {
      await run(3);
      const stored = await fleet.ctlOk(`get --prefix /_roster/subscribers/${PREFIX}/rollouts/`);
      expect(stored.split('\n').find((line) => line.includes('"isRepeat"'))).toContain(`"${PREFIX}":5}`);
    });
    expect(await readMetric(fleet, 'crashing')).toBe(1);
    const { stdout } = await fleet.ctl(`config rollback ${PREFIX} --wait --timeout 1s -w json`);
    expect(JSON.parse(stdout.trim().split('\n').at(-1)!)).toMatchObject({ rollout: 'timeout', pending: ['web-1'] });
  });

  it.for(['roster exec', 'exec_cmd'] as const)(
    'restarts and stops a program with its own signal under %s',
    async (kind, context) => {
      const fleet = await Fleet.start(context);
      await fleet.publishOk('10');
      await fleet.add(kind, 1, {
        flags: kind === 'exec_cmd' ? [] : ['--stop-signal', 'quit'],
        fields: 'stop_signal = "QUIT"',
      });
      await fleet.waitUntilServing('10');
      await fleet.publishOk('20');
      await fleet.waitUntilServing('20');
      await fleet.instances[0]!.process.kill('SIGTERM');
      expect(fleet.listInstancesByEvent('SIGQUIT')).toHaveLength(2);
    },
  );
});
