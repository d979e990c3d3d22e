/** Tests how rosterctl reports on and controls rollouts of real processes. */
import { hostname } from 'node:os';
import { describe, expect, it, type TestContext } from 'vitest';
import { rosterMain } from '../../support/roster.ts';
import { CONCURRENT_TEST_OPTIONS, Fleet, type InstanceOptions, PREFIX, waitUntil } from './fleet.ts';

const UPDATED_PATTERN = /^Rolled out to \/config\/web\/: 2 of 2 instances updated \(\d+s\)\.$/m;

async function startPair(context: TestContext, options: InstanceOptions = {}): Promise<Fleet> {
  const fleet = await Fleet.start(context);
  await fleet.publishOk('10');
  await fleet.add('roster exec', 2, options);
  await fleet.waitUntilSettled();
  await fleet.waitForReports();
  return fleet;
}

const parseLastLine = (text: string): unknown => JSON.parse(text.trim().split('\n').at(-1)!);

describe('rosterctl', CONCURRENT_TEST_OPTIONS, () => {
  it('waits for publish, abort, promote, rollback and apply', async (context) => {
    const fleet = await startPair(context);
    const waitFor = async (line: string, served: string[]): Promise<string> => {
      const stdout = await fleet.ctlOk(`${line} --wait`);
      expect(await fleet.fetchServedValues(), line).toEqual(served);
      return stdout;
    };
    const canary = `config publish ${PREFIX} pool=30 -m Test --canary instance=web-2`;
    expect(await waitFor(`config publish ${PREFIX} pool=20 -m Test`, ['20', '20'])).toMatch(UPDATED_PATTERN);
    expect(await waitFor(canary, ['20', '30'])).toContain('1 of 1 instance updated');
    expect(await waitFor(`config abort ${PREFIX}`, ['20', '20'])).toMatch(UPDATED_PATTERN);
    await waitFor(canary, ['20', '30']);
    expect(await waitFor(`config promote ${PREFIX}`, ['30', '30'])).toMatch(UPDATED_PATTERN);
    expect(parseLastLine(await waitFor(`config rollback ${PREFIX} -w json`, ['20', '20']))).toEqual({
      prefix: PREFIX,
      release: 5,
      rollout: 'complete',
      updated: 2,
      total: 2,
      pending: [],
      lost: [],
      uncoordinated: 0,
      instances: ['web-1', 'web-2'].map((name) => ({ name, state: 'updated', cause: 'confirmed', group: PREFIX })),
      seconds: expect.any(Number),
    });
    fleet.write('repository/pool', '40');
    const apply = `apply ${fleet.directory}/repository --prefix ${PREFIX} --force -m Test`;
    expect(await waitFor(apply, ['40', '40'])).toMatch(UPDATED_PATTERN);
  });

  it('reports a halt until the rollout is resumed, and halts again on the next failure', async (context) => {
    const fleet = await startPair(context);
    expect(await fleet.ctl(`config resume ${PREFIX}`)).toMatchObject({
      code: 1,
      stderr: `Error: no rollout of ${PREFIX} is halted\n`,
    });
    fleet.setFault('20', 'crashing');
    const { code, stderr } = await fleet.publish('20', '--wait');
    const [failed] = fleet.listInstancesByEvent('20');
    const cause = `${failed} exited with status 3 and returned to its previous values.`;
    expect(code).toBe(1);
    expect(stderr.slice(stderr.indexOf('Error'))).toBe(`Error: the rollout halted after 0 of 2 instances: ${cause}
  Change:       release 2 of ${PREFIX}
  Output:       in the log of roster exec on ${hostname()}
  To undo:      rosterctl config rollback ${PREFIX}
  To continue:  rosterctl config resume ${PREFIX}
`);
    await fleet.waitUntilServing('10');
    const status = await fleet.ctl(`config status ${PREFIX}`);
    expect(status.code).toBe(2);
    expect(status.stdout).toContain('Release 2: running on 0 of 2 instances.');
    expect(status.stdout).toContain(`Rollout of ${PREFIX}: halted after 0 of 2 instances.\n  ${cause}\n`);

    const resumed = await fleet.ctl(`config resume ${PREFIX} --wait -w json`);
    const [, second] = fleet.listInstancesByEvent('20');
    expect(second).not.toBe(failed);
    expect(resumed.code).toBe(1);
    expect(parseLastLine(resumed.stdout)).toMatchObject({ rollout: 'halted', updated: 0, instance: second });

    fleet.setFault('20', 'none');
    expect(await fleet.ctlOk(`config resume ${PREFIX} --wait`)).toMatch(UPDATED_PATTERN);
    expect(await fleet.fetchServedValues()).toEqual(['20', '20']);
    expect(await fleet.ctlOk(`config status ${PREFIX}`)).toBe('Release 2: running on 2 of 2 instances.\n');
  });

  it('times out, and shows the rollout in progress', async (context) => {
    const fleet = await startPair(context);
    fleet.setFault('20', 'hanging');
    const timeout = await fleet.publish('20', '--wait --timeout 1s');
    expect(timeout.code).toBe(1);
    expect(timeout.stderr).toContain(
      'Error: timed out with 0 of 2 instances updated; the rollout continues\n  Waiting for web-1 and web-2.\n',
    );
    await waitUntil(async () => {
      const status = await fleet.ctl(`config status ${PREFIX}`);
      const progress = `Rollout of ${PREFIX}: 0 of 2 instances updated.\n  ${fleet.listInstancesByEvent('20')[0]} is restarting: --port `;
      expect(status).toMatchObject({ code: 2, stdout: expect.stringContaining(progress) });
    });
    expect(await fleet.ctlOk(`config rollback ${PREFIX} --wait`)).toMatch(UPDATED_PATTERN);
    expect(fleet.listInstancesByEvent('20')).toHaveLength(1);
  });

  it('reports a rejection, and counts uncoordinated instances', async (context) => {
    const fleet = await startPair(context);
    await fleet.add('roster exec', 1, { flags: ['--max-parallel', '100%'] });
    await fleet.waitForReports();
    expect((await fleet.ctl(`config status ${PREFIX}`)).stderr).toContain('restart without taking turns:\n  web-3\n');
    const { code, stdout } = await fleet.publish('20', '--wait');
    expect(code).toBe(0);
    expect(stdout).toMatch(/3 of 3 instances updated.*\nNot coordinated: 1 instance,/);
    const rejected = await fleet.publish('30', 'token=sealed(k1.abc) --wait');
    expect(rejected).toMatchObject({ code: 1, stderr: expect.stringMatching(/web-\d rejected .*TOKEN is encrypted/s) });
    expect(await fleet.fetchServedValues()).toEqual(['20', '20', '20']);
  });

  it('stays halted when unrelated keys change, and names the prefix to roll back', async (context) => {
    const fleet = await Fleet.start(context);
    await fleet.ctlOk('config publish /config/shared/ pool=10 other=1 -m Test');
    await fleet.ctlOk(`config publish ${PREFIX} other=2 -m Test`);
    // The processes share a name, as they would on a single host.
    await fleet.add('roster exec', 3, { prefixes: ['/config/shared/', PREFIX], flags: ['--instance', 'host'] });
    await fleet.waitUntilServing('10');
    await waitUntil(async () => {
      const members = await fleet.ctlOk(`get --prefix /_roster/subscribers/${PREFIX}/rollouts/`);
      expect(members.match(/"state":"current"/g)).toHaveLength(3);
    });
    fleet.setFault('20', 'crashing');
    const first = await fleet.ctl('config publish /config/shared/ pool=20 -m Test --wait');
    expect(first.stderr).toContain('halted after 0 of');

    // The later prefix overrides this key, so the environment stays the same.
    await fleet.ctlOk('config publish /config/shared/ other=3 -m Test --force');
    const second = await fleet.ctl(`config publish ${PREFIX} -m Again --wait`);
    expect(second.stderr).toContain('halted after 0 of 3');
    expect(second.stderr).toContain('To undo:      rosterctl config rollback /config/shared/ --to 1\n');
    await fleet.ctlOk('config rollback /config/shared/ --to 1 --wait');
    expect(fleet.listInstancesByEvent('20')).toHaveLength(1);
    await waitUntil(async () => {
      const { stdout, stderr } = await fleet.ctl('config status');
      expect(stdout.match(/running on 3 of 3 instances/g) ?? [], stdout + stderr).toHaveLength(2);
    });
  });

  it('does not confirm a release that crashes instances with --max-parallel 100%', async (context) => {
    const fleet = await Fleet.start(context);
    await fleet.publishOk('10');
    const command = ['sh', '-c', 'test $POOL = 10 && exec sleep 3600; sleep 4; exit 3'];
    const flags = `exec --endpoints ${fleet.endpoint} --config ${PREFIX} --max-parallel 100% --`.split(' ');
    fleet.spawn(process.execPath, [rosterMain, ...flags, ...command]);
    await waitUntil(async () => expect(await fleet.status()).toContain('running on 1 of 1'));
    expect(await fleet.publish('20', '--wait')).toMatchObject({ code: 1 });
  });

  it('names an instance that stops reporting before it is updated', async (context) => {
    const fleet = await Fleet.start(context);
    await fleet.publishOk('10');
    await fleet.add('roster exec', 1);
    await fleet.waitUntilSettled();
    const report = JSON.stringify({ runs: 1, labels: {}, process: 'p', node: 'n' });
    await fleet.ctlOk(`put /_roster/subscribers/${PREFIX}frozen ${report}`);
    const waiting = fleet.publish('20', '--wait -w json');
    await fleet.waitUntilServing('20');
    await fleet.waitUntilSettled();
    await fleet.ctlOk(`del /_roster/subscribers/${PREFIX}frozen`);
    const { stdout, stderr } = await waiting;
    expect(stderr).toMatch(/not reporting.*\n {2}frozen/);
    expect(JSON.parse(stdout.trim().split('\n').at(-1)!)).toMatchObject({ rollout: 'complete', lost: ['frozen'] });
  });

  it('fails if no instance reports', async (context) => {
    const fleet = await Fleet.start(context);
    const outcome = await fleet.publish('10', '--wait');
    expect(outcome).toMatchObject({ code: 1, stderr: expect.stringContaining(`no instance reports on ${PREFIX}`) });
    expect(await fleet.publish('20', '--timeout 1s')).toMatchObject({ stderr: 'Error: --timeout requires --wait\n' });
  });

  it('shows and resumes a halted rollout on a prefix without releases', async (context) => {
    const fleet = await Fleet.start(context);
    await fleet.ctlOk(`put ${PREFIX}pool 10`);
    await fleet.add('roster exec', 2);
    await fleet.waitUntilSettled();
    fleet.setFault('20', 'crashing');
    await fleet.ctlOk(`put ${PREFIX}pool 20`);
    await waitUntil(async () => expect(await fleet.status()).toContain('halted after 0 of 2 instances'));
    await fleet.waitUntilServing('10');
    const overview = await fleet.ctl('config status');
    expect(overview).toMatchObject({ code: 2, stdout: expect.stringContaining('halted after 0 of 2 instances') });
    expect(JSON.parse((await fleet.ctl(`config status ${PREFIX} -w json`)).stdout)).toMatchObject({
      rollouts: [{ state: 'halted', halts: [{ instance: fleet.listInstancesByEvent('20')[0] }] }],
    });
    fleet.setFault('20', 'none');
    expect(await fleet.ctlOk(`config resume ${PREFIX} --wait`)).toMatch(UPDATED_PATTERN);
    expect(await fleet.fetchServedValues()).toEqual(['20', '20']);
  });

  it.for(['roster exec', 'exec_cmd'] as const)(
    'returns an aborted canary to the previous values during a halt (%s)',
    async (kind, context) => {
      const fleet = await Fleet.start(context);
      await fleet.publishOk('10');
      await fleet.add(kind, 2);
      await fleet.waitUntilSettled();
      await fleet.waitForReports();
      fleet.setFault('20', 'crashing');
      expect((await fleet.publish('20', '--wait')).stderr).toContain('the rollout halted');
      await waitUntil(async () => expect(await fleet.status()).toContain('because it rejected release 2'));
      // The second canary has the same values as the first.
      for (let round = 0; round < 2; round++) {
        await fleet.ctlOk(`config publish ${PREFIX} pool=30 -m Fix --canary instance=web-2 --wait`);
        await fleet.waitUntilServing('10', '30');
        expect((await fleet.ctl(`config abort ${PREFIX}`)).stderr).toContain('the stable release is halted');
        await fleet.waitUntilServing('10');
        await waitUntil(async () => expect(await fleet.status()).toContain('web-2 is running release 1'));
      }
      expect(fleet.listInstancesByEvent('20')).toHaveLength(1);
    },
  );

  it('waits for held instances, and names the expired ones', async (context) => {
    const fleet = await Fleet.start(context);
    await fleet.publishOk('10');
    await fleet.add('registrator exec', 3, { flags: ['--ttl', '2', '--min-available', '0'] });
    await fleet.waitUntilSettled();
    fleet.write('web.ctmpl', '{{range service "web"}}{{.Port}}\n{{end}}');
    const flags = `--node ${fleet.endpoint} --node-name proxy --publish state --template ${fleet.directory}/web.ctmpl:${fleet.directory}/web`;
    const renderer = fleet.spawn(process.execPath, [rosterMain, 'confd', '--watch', ...flags.split(' ')]);
    await waitUntil(() => expect(fleet.read('web').trim().split('\n')).toHaveLength(3));

    // The applications keep serving while their supervisors are frozen.
    const frozen = fleet.instances.slice(1).map((instance) => instance.process.child);
    const thaw = () => frozen.map((child) => child.kill('SIGCONT'));
    context.onTestFinished(() => void thaw());
    for (const child of frozen) child.kill('SIGSTOP');
    await waitUntil(async () => {
      const { code, stdout, stderr } = await fleet.ctl(`config status ${PREFIX}`);
      expect(stdout).toContain('1 of 1 instances');
      expect([code, stderr]).toEqual([2, expect.stringMatching(/may be held.*\n.*web-2.*web-3/)]);
    });
    await fleet.waitUntilSettled(1);
    await fleet.ctlOk(`config publish ${PREFIX} pool=20 -m Test`);
    await fleet.waitUntilServing('20', '10', '10');
    await waitUntil(async () => {
      const { code, stdout } = await fleet.publish('20', '--wait --timeout 1s -w json');
      expect([code, parseLastLine(stdout)]).toMatchObject([1, { rollout: 'timeout', updated: 1, total: 3 }]);
    });

    // With no instance reporting, only the node records lead to the service.
    await fleet.instances[0]!.process.kill('SIGTERM');
    expect(await fleet.ctl(`config status ${PREFIX}`)).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('may be held'),
    });
    await fleet.add('roster exec', 1);
    await fleet.waitUntilSettled(1);

    await renderer.kill('SIGTERM');
    const { code, stderr } = await fleet.publish('20', '--wait');
    expect([code, stderr]).toEqual([0, expect.stringMatching(/not reporting.*\n.*web-2.*web-3/)]);
  });

  it('waits for a held service whose lost agent had declared that it reads the prefix', async (context) => {
    const fleet = await startPair(context);
    const { directory, endpoint, instances } = fleet;
    fleet.write('services/api.json', JSON.stringify({ name: 'api', port: instances[0]!.port, reads: PREFIX }));
    fleet.write('api.ctmpl', '{{range service "api"}}{{.Port}}{{end}}');
    const [agent] = [
      `registrator --no-docker --endpoints ${endpoint} --ip 127.0.0.1 --ttl 2 --files ${directory}/services`,
      `confd --watch --node ${endpoint} --publish state --template ${directory}/api.ctmpl:${directory}/api`,
    ].map((line) => fleet.spawn(process.execPath, [rosterMain, ...line.split(' ')]));
    await waitUntil(async () => {
      expect(fleet.read('api'), agent!.stderr).not.toBe('');
      expect(await fleet.ctlOk('get --prefix /_roster/nodes/')).toContain('"reads"');
    });

    expect(await fleet.publish('20', '--wait')).toMatchObject({ code: 0 });

    await agent!.kill('SIGKILL');
    await waitUntil(async () => {
      expect(await fleet.ctlOk('get --prefix /_roster/reads/')).toBe('');
      const { code, stderr } = await fleet.publish('20', '--wait --timeout 1s');
      expect([code, stderr]).toEqual([1, expect.stringContaining('may be held')]);
    });
  });

  it('restarts canaries in turn, and promotes once all of them are healthy', async (context) => {
    const fleet = await Fleet.start(context);
    await fleet.publishOk('10');
    await fleet.add('roster exec', 2, { startMs: 500, flags: ['--label', 'zone=a'] });
    await fleet.add('roster exec', 1);
    await fleet.waitUntilSettled();
    await fleet.waitForReports();
    const first = fleet.events.length;
    const outcome = await fleet.publish('20', '--canary zone=a --promote-after 500ms --wait');
    expect(outcome).toMatchObject({ code: 0, stdout: expect.stringContaining('3 of 3 instances updated') });
    const order = fleet.listInstancesByEvent('20');
    expect(order).toEqual([expect.any(String), expect.any(String), 'web-3']);
    expect(fleet.events.slice(first)).toEqual(order.flatMap((name) => [`${name} 20`, `${name} listening`]));

    fleet.setFault('30', 'crashing');
    const aborted = await fleet.publish('30', '--canary zone=a --promote-after 500ms');
    expect(aborted).toMatchObject({ code: 1, stderr: expect.stringContaining('exited with status 3') });
    await fleet.waitUntilServing('20');
    await fleet.waitUntilSettled();
    expect(fleet.listInstancesByEvent('30')).toHaveLength(1);
  });
});
