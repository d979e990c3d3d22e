/** Tests how real instances take turns when they are signaled, restarted or added. */
import { describe, expect, it } from 'vitest';
import { requirePeers } from '../../support/peers.ts';
import { byTier } from '../../support/tier.ts';
import { CONCURRENT_TEST_OPTIONS, Fleet, type Instance, PREFIX, waitUntil } from './fleet.ts';

describe('an instance', CONCURRENT_TEST_OPTIONS, () => {
  it('is signaled during its turn with --max-parallel, and immediately without it', async (context) => {
    const fleet = await Fleet.start(context);
    await fleet.publishOk('10');
    await fleet.add('roster exec', 2, { minHealthy: '2s', flags: ['--on-change', 'HUP', '--max-parallel', '1'] });
    await fleet.add('roster exec', 1, { minHealthy: '1h', flags: ['--on-change', 'HUP'] });
    await fleet.waitUntilServing('10');
    await fleet.waitUntilSettled(2);
    const startMs = performance.now();
    await fleet.publishOk('20');
    await waitUntil(() => expect(fleet.listInstancesByEvent('SIGHUP').sort()).toEqual(['web-1', 'web-2', 'web-3']));
    expect(performance.now() - startMs).toBeGreaterThanOrEqual(2_000);
    await fleet.waitUntilSettled(2);
    // A signal does not change the environment.
    expect(await fleet.fetchServedValues()).toEqual(['10', '10', '10']);
    expect(await fleet.status()).toContain('running on 0 of 3 instances');
  });
});

describe('a renderer', CONCURRENT_TEST_OPTIONS, () => {
  it('still waits for its turn after a restart, on etcd', async (context) => {
    requirePeers(context, 'curl');
    const fleet = await Fleet.startOnEtcd(context);
    await fleet.publishOk('10');
    await fleet.add('reload_cmd', 2, { deadline: '1m' });
    await fleet.waitUntilSettled();
    // The first host holds its turn until the test starts its application manually.
    fleet.setFault('20', 'hanging');
    await fleet.publishOk('20');
    await waitUntil(() => expect(fleet.listInstancesByEvent('20')).toHaveLength(1));
    const [first] = fleet.listInstancesByEvent('20');
    const waiting = fleet.instances.find(({ name }) => name !== first)!;
    await fleet.restart(waiting);
    await waiting.process.waitForLog("the files will be updated in this host's turn");
    await waitUntil(async () => expect(await fleet.status()).toContain(`${waiting.name} has no release loaded`));
    expect(fleet.read(`${waiting.name}/pool`)).toBe('10');

    fleet.setFault('20', 'none');
    await fleet.spawn('sh', [`${fleet.directory}/${first}/restart.sh`]).exited;
    await fleet.waitUntilServing('20');
    const started = ['10', 'listening', '20', 'listening'].map((event) => `${waiting.name} ${event}`);
    expect(fleet.events.filter((line) => line.startsWith(waiting.name))).toEqual(started);
  });

  it.for([
    ['SIGTERM', 'reload_cmd'],
    ['SIGHUP', 'exec_cmd'],
    ['the removal of max_parallel', 'reload_cmd'],
  ] as const)('finishes its turn despite %s, and restores the previous files (%s)', async ([cause, kind], context) => {
    requirePeers(context, 'curl');
    const fleet = await Fleet.start(context);
    await fleet.publishOk('10');
    await fleet.add(kind, 1, { minHealthy: '1h', deadline: '1m' });
    const [{ process: renderer, port }] = fleet.instances as [Instance];
    await renderer.waitForLog('reloaded');
    await fleet.publishOk('20');
    await fleet.waitUntilServing('20');
    await waitUntil(() => expect(renderer.stderr.match(/reloaded/g)).toHaveLength(2));

    const file = 'web-1/conf.d/web.toml';
    if (cause === 'SIGTERM' || cause === 'SIGHUP') renderer.child.kill(cause);
    else fleet.write(file, fleet.read(file).replace(/max_parallel.*\nmin_healthy.*/, ''));
    await renderer.waitForLog("this host's turn");
    await fetch(`http://127.0.0.1:${port}/crash`).catch(() => {});
    await waitUntil(() => expect(fleet.listInstancesByEvent('10')).toHaveLength(2));
    await fleet.waitForStatus('halted', 'returned to its previous values');
    if (cause === 'SIGTERM') expect(await renderer.exited).toBe(0);
    else if (cause !== 'SIGHUP') await renderer.waitForLog('resource updated');
  });

  it('does not end its turn while a probe is hanging', async (context) => {
    const fleet = await Fleet.start(context);
    await fleet.publishOk('10');
    // The reload's own probe passes. The next one outlasts min_healthy, and all later ones fail.
    fleet.write(
      'probe.sh',
      `cd ${fleet.directory}
      [ "$(cat web-1/pool)" = 10 ] || mkdir passed || { mkdir hung && sleep 8; false; }`,
    );
    const fields = `max_parallel = 1\nmin_healthy = "8s"\nprobe_cmd = "sh ${fleet.directory}/probe.sh"`;
    await fleet.add('reload_cmd', 1, { fields: `${fields}\nprobe_cmd_timeout = "1m"` });
    await fleet.waitUntilServing('10');
    await fleet.publishOk('20');
    await fleet.waitForStatus('halted', 'returned to its previous values');
    await fleet.waitUntilServing('10');
  });

  it('keeps its command when an edit would restart every host at once', async (context) => {
    requirePeers(context, 'curl');
    const fleet = await Fleet.start(context);
    await fleet.publishOk('10');
    await fleet.add('exec_cmd', 2, { deadline: '1h' });
    await fleet.waitUntilSettled();
    await fleet.waitUntilServing('10');
    const [first] = fleet.instances as [Instance];
    const { length } = fleet.events;
    const resource = `${first.name}/conf.d/web.toml`;
    fleet.write(resource, fleet.read(resource).replace('exec_cmd = "', 'exec_cmd = "false && '));
    await first.process.waitForLog('restart the renderers one at a time');
    expect([await fleet.fetchServedValues(), fleet.events.length]).toEqual([['10', '10'], length]);
  });

  it.for(byTier({ ci: ['service "web"'], soak: ['service "web"', 'services'] }))(
    'rejects max_parallel with {{range %s}}',
    async (call, context) => {
      const fleet = await Fleet.start(context);
      await fleet.publishOk('10');
      await fleet.add('exec_cmd', 1, { fields: 'max_parallel = 1' });
      await fleet.waitUntilServing('10');
      fleet.write('web-1/templates/pool.tmpl', `{{range ${call}}}{{end}}11`);
      await fleet.restart(fleet.instances[0]!);
      await fleet.instances[0]!.process.waitForLog('max_parallel cannot be used with a template that lists services');
      expect(fleet.read('web-1/pool')).toBe('10');
    },
  );

  it('is selected as a canary by --label, and does not report a release that keeps crashing', async (context) => {
    const fleet = await Fleet.start(context);
    await fleet.publishOk('10');
    for (const zone of ['a', 'b'])
      await fleet.add('exec_cmd', 1, { fields: 'max_parallel = "100%"', flags: ['--label', `zone=${zone}`] });
    await fleet.waitForReports();
    expect(await fleet.publish('20', '--canary zone=b --wait')).toMatchObject({ code: 0 });
    await fleet.waitUntilServing('10', '20');
    await fleet.ctlOk(`config abort ${PREFIX} --wait`);

    fleet.setFault('30', 'crashing');
    await fleet.publishOk('30');
    await waitUntil(() => expect(fleet.listInstancesByEvent('30').length).toBeGreaterThanOrEqual(4));
    await waitUntil(async () =>
      expect((await fleet.status()).match(/exec_cmd exited: exit status 3/g)).toHaveLength(2),
    );
    const status = await fleet.ctl(`config status ${PREFIX}`);
    expect(status).toMatchObject({ code: 2, stdout: expect.stringContaining('running on 0 of 2 instances') });
  });
});
