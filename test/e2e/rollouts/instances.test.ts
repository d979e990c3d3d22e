/** Tests how real instances take turns when they are signaled, restarted or added. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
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

  it.for(['roster exec', 'exec_cmd'] as const)(
    'starts with the previous values while the rollout is halted, even after compaction (%s)',
    async (kind, context) => {
      requirePeers(context, 'curl');
      const fleet = await Fleet.start(context);
      // The instances see the keys before they learn the release number.
      await fleet.ctlOk(`put ${PREFIX}pool 10`);
      // A crash must end the turn without waiting for the deadline.
      await fleet.add(kind, 2, { deadline: '1h' });
      await fleet.waitUntilSettled();
      await fleet.publishOk('10');
      await fleet.waitForReports();
      // The status can precede this record, which alone identifies the values once their history is compacted.
      await waitUntil(async () =>
        expect(await fleet.ctlOk(`get --prefix /_roster/subscribers/${PREFIX}/rollouts/`)).toContain(
          `"releases":{"${PREFIX}":1}`,
        ),
      );
      fleet.setFault('20', 'crashing');
      expect(await fleet.publish('20', '--wait')).toMatchObject({ code: 1 });
      await fleet.add(kind, 1);
      await fleet.waitUntilServing('10');
      const { header } = JSON.parse(await fleet.ctlOk('put /other 1 -w json'));
      await fleet.ctlOk(`compaction ${header.revision}`);
      await fleet.add(kind, 1);
      await fleet.restart(fleet.instances[0]!);
      await fleet.waitUntilServing('10');
      expect(new Set(fleet.listInstancesByEvent('20')).size).toBe(1);
      await waitUntil(async () => expect(await fleet.status()).toContain('halted after 0 of 4 instances'));
      await waitUntil(async () => expect((await fleet.status()).match(/is running release 1/g)).toHaveLength(4));
    },
  );
});

it(
  'restarts an unhealthy instance first, and does not report it as running a release',
  CONCURRENT_TEST_OPTIONS,
  async (context) => {
    const fleet = await Fleet.start(context);
    await fleet.publishOk('10');
    await fleet.add('roster exec', 1);
    await fleet.add('roster exec', 1, { deadline: '2s' });
    await fleet.waitUntilServing('10');
    const [, unhealthy] = fleet.instances as [Instance, Instance];
    for (const pool of ['10', '20']) fleet.setFault(pool, 'hanging');
    await fleet.restart(unhealthy);
    await waitUntil(async () => expect(await fleet.status()).toContain('web-2 is unhealthy'));
    await fleet.publishOk('20');
    await waitUntil(() => expect(fleet.listInstancesByEvent('20')[0]).toBe('web-2'));
    await waitUntil(async () => expect(await fleet.status()).not.toContain('web-2 is running release'));
  },
);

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

  it('stays on the previous files after a failed turn, even if they fail too', async (context) => {
    const fleet = await Fleet.start(context);
    await fleet.publishOk('10');
    const probe = `probe_cmd = "test ! -e ${fleet.directory}/down"\nprobe_cmd_timeout = "5s"`;
    await fleet.add('reload_cmd', 1, { fields: `max_parallel = 1\nmin_healthy = "1h"\n${probe}` });
    const [{ process: renderer }] = fleet.instances as [Instance];
    await renderer.waitForLog('reloaded');
    await fleet.publishOk('20');
    await waitUntil(() => expect(renderer.stderr.match(/reloaded/g)).toHaveLength(2));

    renderer.child.kill('SIGTERM');
    await renderer.waitForLog("this host's turn");
    fleet.write('down', '');
    await renderer.exited;
    expect(fleet.read('web-1/pool')).toBe('10');
    await fleet.waitUntilServing('10');
  });

  it('keeps its current files and command when an edit would take every host down', async (context) => {
    requirePeers(context, 'curl');
    const fleet = await Fleet.start(context);
    await fleet.publishOk('10');
    await fleet.add('exec_cmd', 2, { deadline: '1h' });
    await fleet.waitUntilSettled();
    const edit = (name: string, suffix: string) =>
      fleet.write(`${name}/templates/pool.tmpl`, `{{getv "${PREFIX}pool"}}${suffix}`);
    fleet.setFault('10-bad', 'crashing');
    for (const { name } of fleet.instances) edit(name, '-bad');
    await waitUntil(async () => expect(await fleet.status()).toContain('halted'));
    await fleet.waitUntilServing('10');
    for (const instance of fleet.instances) await fleet.restart(instance);
    await fleet.waitUntilServing('10');

    // The host that still has the bad template must not apply it when the other host gets the fix.
    const [first, second] = fleet.instances as [Instance, Instance];
    edit(first.name, '-good');
    await fleet.waitUntilServing('10-good', '10');
    await waitUntil(async () => expect(await fleet.status()).toContain('halted after 1 of 2'));
    edit(second.name, '-good');
    await fleet.waitUntilServing('10-good');
    expect(fleet.listInstancesByEvent('10-bad')).toHaveLength(1);

    await fleet.waitUntilSettled();
    const { length } = fleet.events;
    const resource = `${first.name}/conf.d/web.toml`;
    fleet.write(resource, fleet.read(resource).replace('exec_cmd = "', 'exec_cmd = "false && '));
    await first.process.waitForLog('restart the renderers one at a time');
    expect([await fleet.fetchServedValues(), fleet.events.length]).toEqual([['10-good', '10-good'], length]);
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

  it('takes its turn although the key is rewritten with the same value while it waits', async (context) => {
    const fleet = await Fleet.start(context);
    await fleet.publishOk('10');
    for (const name of ['web-1', 'web-2']) {
      const probe = `cd ${fleet.directory}; test ! -e hold-$(cat ${name}/pool)`;
      const fields = `max_parallel = 1\nmin_healthy = "200ms"\nprobe_cmd = "${probe}"\nprobe_cmd_timeout = "1h"`;
      await fleet.add('exec_cmd', 1, { fields, flags: ['--interval', '3600'] });
    }
    await fleet.waitUntilSettled();
    fleet.write('hold-20', '');
    await fleet.publishOk('20');
    await waitUntil(async () => expect((await fleet.fetchServedValues()).sort()).toEqual(['10', '20']));
    await fleet.ctlOk(`put ${PREFIX}pool 20`);
    rmSync(join(fleet.directory, 'hold-20'));
    await fleet.waitUntilServing('20');
    await fleet.waitUntilSettled();
  });

  it('merges its other backends into the previous values if it starts during a halt', async (context) => {
    const fleet = await Fleet.start(context);
    await fleet.ctlOk(`config publish ${PREFIX} pool=10 zone=store -m Test`);
    fleet.write('local.yaml', 'config: {web: {zone: file, rack: file}}');
    const flags = ['--backend', 'etcdv3,file', '--file', join(fleet.directory, 'local.yaml')];
    const template = ['pool', 'zone', 'rack'].map((key) => `{{getv "${PREFIX}${key}" "none"}}`).join('-');
    const options = {
      fields: 'max_parallel = 1\nmin_healthy = "200ms"\ncheck_cmd = "! grep 20 {{src}}"',
      flags,
      template,
    };
    await fleet.add('exec_cmd', 1, options);
    await fleet.waitUntilSettled();
    await fleet.publishOk('20');
    await fleet.waitForStatus('halted');
    await fleet.add('exec_cmd', 1, options);
    await waitUntil(() => expect(fleet.read('web-2/pool')).toBeDefined());
    expect(fleet.read('web-2/pool')).toBe('10-file-file');
  });

  it('is selected as a canary by --label, and does not report a release that keeps crashing', async (context) => {
    const fleet = await Fleet.start(context);
    await fleet.publishOk('10');
    for (const zone of ['a', 'b']) await fleet.add('exec_cmd', 1, { fields: '', flags: ['--label', `zone=${zone}`] });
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
