/** Tests renderers whose service is already down. */
import { describe, expect, it } from 'vitest';
import { requirePeers } from '../../support/peers.ts';
import { CONCURRENT_TEST_OPTIONS, Fleet, type Instance, PREFIX, waitUntil } from './fleet.ts';

describe('a renderer that starts while its service is down', CONCURRENT_TEST_OPTIONS, () => {
  it('ends on the previous files during a halt, and recovers with them', async (context) => {
    requirePeers(context, 'curl');
    const fleet = await Fleet.start(context);
    await fleet.publishOk('10');
    // The program crashes only after min_healthy, so it must not count as healthy before its first probe.
    await fleet.add('exec_cmd', 1, { deadline: '1h', startMs: 600 });
    await fleet.waitUntilSettled();
    fleet.setFault('20', 'crashing');
    await fleet.publishOk('20');
    await fleet.waitForStatus('halted');
    await fleet.waitUntilServing('10');

    const { length } = fleet.events;
    fleet.setFault('10', 'crashing');
    await fleet.restart(fleet.instances[0]!);
    await fleet.add('exec_cmd', 1, { deadline: '1h' });
    for (const { name, process: renderer } of fleet.instances) {
      const listStarts = () => fleet.events.slice(length).flatMap((line) => line.split(`${name} `)[1] ?? []);
      await waitUntil(() => expect(listStarts().join()).toContain('20,10,10'));
      expect(renderer.stderr).not.toContain('ENOENT');
    }
    fleet.setFault('10', 'none');
    await fleet.waitUntilServing('10');
    await fleet.waitForStatus('halted');
  });

  it('waits for a turn once its previous files have replaced the newest ones', async (context) => {
    const fleet = await Fleet.start(context);
    await fleet.publishOk('10');
    const probe = `probe_cmd = "grep 10 ${fleet.directory}/web-1/pool"\nprobe_cmd_timeout = "3s"`;
    await fleet.add('exec_cmd', 1, { fields: `max_parallel = 1\nmin_healthy = "200ms"\n${probe}` });
    await fleet.waitUntilSettled();
    const [host] = fleet.instances as [Instance];
    await host.process.kill('SIGTERM');
    await fleet.publishOk('20');
    await fleet.restart(host);
    // Only a failed turn halts a rollout.
    await fleet.waitForStatus('halted');
    await fleet.waitUntilServing('10');
    expect(fleet.listInstancesByEvent('20').length).toBeLessThanOrEqual(2);
  });

  it('replaces outdated files with those that its group is running', async (context) => {
    const fleet = await Fleet.start(context);
    await fleet.publishOk('10');
    for (const name of ['web-1', 'web-2']) {
      const probe = `cd ${fleet.directory}; test ! -e revoked-$(cat ${name}/pool)`;
      await fleet.add('reload_cmd', 1, { fields: `max_parallel = 1\nmin_healthy = "200ms"\nprobe_cmd = "${probe}"` });
    }
    await fleet.waitUntilSettled();
    await fleet.waitUntilServing('10');
    const [, outdated] = fleet.instances as [Instance, Instance];
    await outdated.process.kill('SIGTERM');
    await fleet.publishOk('20');
    await fleet.waitUntilServing('20', '10');

    fleet.write('revoked-10', '');
    await fleet.restart(outdated);
    await outdated.process.waitForLog("the files will be updated in this host's turn");
    await fleet.waitUntilServing('20');
    await fleet.waitUntilSettled();
  });
});

it('a host stays on previous files that work after its last cure fails', CONCURRENT_TEST_OPTIONS, async (context) => {
  const fleet = await Fleet.start(context);
  await fleet.publishOk('10');
  // The new files never work, and the outage ends when the host first tries them.
  fleet.write(
    'probe.sh',
    `cd ${fleet.directory}; [ "$(cat web-1/pool)" = 10 ] || { rm -f down; exit 1; }; [ ! -e down ]`,
  );
  const probe = `probe_cmd = "sh ${fleet.directory}/probe.sh"\nprobe_cmd_timeout = "5s"`;
  await fleet.add('exec_cmd', 1, { fields: `max_parallel = 1\nmin_healthy = "1h"\n${probe}` });
  const [{ process: renderer, port }] = fleet.instances as [Instance];
  const waitForRecord = (pattern: RegExp) =>
    waitUntil(async () =>
      expect(await fleet.ctlOk(`get --prefix /_roster/subscribers/${PREFIX}/rollouts/`)).toMatch(pattern),
    );
  const waitForReturn = async (count: number) => {
    await waitUntil(() => expect(renderer.stderr.match(/this instance .* previous values/g)).toHaveLength(count));
    // The record names the check until it passes.
    await waitForRecord(/^(?!.*"check").*returned to its previous values/m);
    await fleet.waitUntilServing('10');
  };
  await renderer.waitForLog('reloaded');
  fleet.write('down', '');
  await waitForRecord(/"availability":"unhealthy"/);
  await fleet.publishOk('20');
  await waitForReturn(1);

  // Both versions have now failed, so the host tries to end on the new one.
  await fetch(`http://127.0.0.1:${port}/crash`).catch(() => {});
  await waitForReturn(2);
  await fleet.waitForStatus('web-1 is restarting: it failed its reload or probe_cmd and returned');
});

it('a host retries a change if its previous files stop passing the probe', CONCURRENT_TEST_OPTIONS, async (context) => {
  const fleet = await Fleet.start(context);
  await fleet.publishOk('10');
  // During the outage, the previous files pass one probe after each attempt with the new ones.
  fleet.write(
    'probe.sh',
    `cd ${fleet.directory}; [ "$(cat web-1/pool)" = 10 ] || { touch tried; exit 1; }; [ ! -e down ] || rm tried`,
  );
  const probe = `probe_cmd = "sh ${fleet.directory}/probe.sh"\nprobe_cmd_timeout = "5s"`;
  await fleet.add('exec_cmd', 1, { fields: `max_parallel = 1\nmin_healthy = "1h"\n${probe}` });
  await fleet.instances[0]!.process.waitForLog('reloaded');
  fleet.write('down', '');
  await waitUntil(async () =>
    expect(await fleet.ctlOk(`get --prefix /_roster/subscribers/${PREFIX}/rollouts/`)).toContain('"unhealthy"'),
  );
  await fleet.publishOk('20');
  await waitUntil(() => expect(fleet.events.join()).toMatch(/web-1 20.*web-1 10.*web-1 20/));
  expect(await fleet.status()).not.toContain('halted');
});
