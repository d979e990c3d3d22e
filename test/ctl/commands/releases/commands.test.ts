import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { z } from 'zod';
import { Client, connect } from '../../../../client/index.ts';
import { formatSubscriberKey } from '../../../../model/releases/report.ts';
import { TestDeployment } from '../../../e2e/fleet/deployment.ts';
import { type RunningRoster, startRoster } from '../../../support/roster.ts';

let store: RunningRoster;
let client: Client;
let fixture: TestDeployment;

beforeAll(async () => {
  store = await startRoster();
  client = new Client({ endpoints: [store.endpoint] });
  fixture = new TestDeployment(store.endpoint);
});
afterAll(async () => {
  client.close();
  await fixture.close();
  await store.stop();
});

const config = (command: string, name: string, ...args: string[]) =>
  fixture.ctl(['config', command, `/config/${name}/`, ...args]);
const putReport = (name: string, fields: object, lease = 0n, instance = 'app') =>
  client.put(
    formatSubscriberKey(`/config/${name}/`, instance),
    JSON.stringify({ runs: 1, labels: {}, process: 'p', node: 'n1', ...fields }),
    { lease },
  );

describe.concurrent('--promote-after', () => {
  /** Runs a canary whose instance reports up front that it is running release 2. */
  async function rollOut(name: string, flags: string[], fields = {}, ttlSeconds?: number) {
    await config('publish', name, 'pool=1', '-m', 'first');
    const lease = ttlSeconds === undefined ? 0n : (await client.leaseGrant(ttlSeconds)).ID;
    await putReport(name, { runs: 2, ...fields }, lease);
    const { code, stderr } = await config(
      'publish',
      name,
      'pool=2',
      '-m',
      'x',
      '--canary',
      '1',
      '--promote-after',
      '1s',
      ...flags,
    );
    const { release, canary } = JSON.parse((await config('status', name, '-w', 'json')).stdout);
    return { code, stderr, release, canary };
  }
  const abortedOutcome = (text: string) => ({
    code: 1,
    stderr: expect.stringContaining(text),
    release: 1,
    canary: undefined,
  });

  it('does not trust the report of a process that has stopped renewing its lease', async () => {
    expect(await rollOut('killed', [], {}, 4)).toEqual(abortedOutcome('app exited or became unreachable'));
  });

  it('runs --check at the start and end of the canary period', async () => {
    const passOnceCheck = `test ! -e ${fixture.directory}/ran && touch ${fixture.directory}/ran || { echo 5xx rate is high; false; }`;
    expect(await rollOut('checked', ['--check', passOnceCheck])).toEqual(
      abortedOutcome('exit status 1: 5xx rate is high'),
    );
    expect(await rollOut('passed', ['--check', 'true'])).toMatchObject({ code: 0, release: 2 });
  });

  it('requires known health for the service that the canary instance reports, unless --no-service is set', async () => {
    await client.put('/catalog/far/n2', JSON.stringify({ ip: '10.0.0.1', port: 80, node: 'n2' }));
    expect(await rollOut('far', [], { service: 'far' })).toEqual(abortedOutcome('its health is unknown'));
    expect(await rollOut('blind', ['--no-service'], { service: 'far' })).toMatchObject({ code: 0, release: 2 });
  });

  it('aborts if a hotfix overrides the value under test', async () => {
    const check = `touch ${fixture.directory}/began; until test -e ${fixture.directory}/fixed; do sleep 0.05; done`;
    const outcome = rollOut('hidden', ['--check', check]);
    await vi.waitFor(() => fixture.read('began'), { timeout: 30_000 });
    await client.put('/config/hidden/pool', '7');
    fixture.write('fixed', '');
    expect(await outcome).toEqual(abortedOutcome('/config/hidden/pool was changed during the canary'));
  });

  it("tracks service health only on the canary's node", async () => {
    const put = (service: string, node: string, state: string) =>
      client.put(`/catalog/${service}/${node}`, JSON.stringify({ ip: '10.0.0.1', port: 80, node, state }));
    await Promise.all([put('good', 'n1', 'up'), put('good', 'n2', 'failing'), put('bad', 'n1', 'failing')]);
    const outcomes = [
      rollOut('good', ['--service', 'good']),
      rollOut('bad', [], { service: 'bad' }),
      rollOut('typo', ['--service', 'typo']),
    ];
    expect(await Promise.all(outcomes)).toEqual([
      { code: 0, stderr: '', release: 2, canary: undefined },
      abortedOutcome('instance n1 of bad failed its health check while app ran release 2'),
      abortedOutcome('has no registered instance of the service typo'),
    ]);
  });
});

it('promote, abort and rollback fail when they do not apply to the current state', async () => {
  const collectExitCodes = async (...lines: string[]) => {
    const exitCodes: number[] = [];
    for (const [command, ...args] of lines.map((line) => line.split(' ')))
      exitCodes.push((await config(command!, 'strict', ...args)).code);
    return exitCodes;
  };
  expect(await collectExitCodes('rollback', 'publish pool=1 -m x', 'rollback', 'promote', 'abort')).toEqual([
    3, 0, 3, 1, 1,
  ]);
  await putReport('strict', {});
  expect(
    await collectExitCodes(
      'publish pool=2 -m x --canary 1',
      'rollback --to 1',
      'promote --plan',
      'abort',
      'rollback --to 2',
    ),
  ).toEqual([0, 1, 2, 0, 3]);
  await client.put('/config/strict/pool', 'broken');
  const { code, stdout } = await config('rollback', 'strict', '--to', '1', '-w', 'json');
  expect([code, JSON.parse(stdout)]).toMatchObject([1, { release: null, conflicts: [{ key: '/config/strict/pool' }] }]);
});

it('a rollback creates a release even if its values were already restored manually', async () => {
  for (const pool of ['1', '2']) await config('publish', 'manual', `pool=${pool}`, '-m', 'x');
  await client.put('/config/manual/pool', '1');
  expect((await config('rollback', 'manual')).stdout).toContain(
    'release 3 of /config/manual/ to all instances (rollback to release 1)',
  );
});

it('an application rejects only the layer whose canary is invalid', async () => {
  const app = connect([store.endpoint]);
  onTestFinished(() => app.close());
  for (const name of ['low', 'high']) await config('publish', name, `${name}=1`, '-m', 'x');
  const schema = z.object({ low: z.string(), high: z.literal('1') });
  const live = await app.config(['/config/low/', '/config/high/'], { instance: 'app', schema });
  for (const name of ['high', 'low']) {
    await fixture.waitForOutput(`config status /config/${name}/`, /running on 1 of 1/);
    await config('publish', name, `${name}=2`, '-m', 'x', '--canary', '1');
  }
  await fixture.waitForOutput('config status /config/low/', /canary\): running on 1 of 1/);
  expect([live.value, (await config('status', 'high')).stdout]).toEqual([
    { low: '2', high: '1' },
    expect.stringContaining('rejected release 2'),
  ]);
});

it('an application writes a separate report if an instance with the same name overwrites its report', async () => {
  const app = connect([store.endpoint]);
  onTestFinished(() => app.close());
  await config('publish', 'twins', 'pool=1', '-m', 'x');
  await app.config('/config/twins/', { instance: 'app' });
  const count = async () => (await client.getPrefix(formatSubscriberKey('/config/twins/', 'app'))).kvs.length;
  await expect.poll(count).toBe(1);
  await putReport('twins', {}, (await client.leaseGrant(600)).ID);
  await expect.poll(count).toBe(2);
});

it('validates a profile together with its application, regardless of key naming style', async () => {
  const schema = {
    required: ['maxPool'],
    dependentSchemas: { tls: { required: ['cert'], properties: { maxPool: { maximum: 5 } } } },
  };
  await config('schema', 'base', fixture.write('base.json', JSON.stringify(schema)));
  expect(await config('publish', 'base', 'max-pool=9', '-m', 'x')).toMatchObject({ code: 0 });
  expect((await config('publish', 'base,prod', 'tls=on', 'cert=a', '-m', 'x')).stderr).toContain(
    'at max-pool: expected at most 5',
  );
  expect((await config('publish', 'base,prod', 'tls=on', 'max-pool=1', '-m', 'x')).stderr).toContain(
    'missing required property "cert"',
  );
});

it('validates a release as a whole, including its layers, but only warns on rollback', async () => {
  await config('publish', 'whole', 'pool=1', '-m', 'x');
  await config('publish', 'whole', 'url=a', '-m', 'x');
  const schema = {
    properties: { pool: { type: 'integer' } },
    required: ['url', 'zone'],
    'x-layers': ['/config/common'],
  };
  const set = await config('schema', 'whole', fixture.write('schema.json', JSON.stringify(schema)), '-w', 'json');
  expect(JSON.parse(set.stdout)).toEqual({ prefix: '/config/whole/', result: 'set' });
  expect((await config('publish', 'whole', 'pool=2', '-m', 'x')).stderr).toContain('missing required property "zone"');
  await client.put('/config/common/zone', 'a');
  expect((await config('publish', 'whole', '--delete', 'url', '-m', 'x')).stderr).toContain(
    'missing required property "url"',
  );
  expect(await config('publish', 'whole,prod', 'pool=3', '-m', 'x')).toMatchObject({ code: 0, stderr: '' });
  await expect(client.put('/config/whole,prod/pool', 'many')).rejects.toThrow(
    'expected an integer (schema of /config/whole/)',
  );
  expect(await config('rollback', 'whole')).toMatchObject({
    code: 0,
    stderr: expect.stringMatching(/^Warning: .*"url"/),
  });
});

it('lists every user who has modified a release record, even after a compaction', async () => {
  await config('publish', 'forged', 'pool=1', '-m', 'x', '--author', 'ann');
  const key = '/_roster/releases//config/forged/1';
  const record = Buffer.from((await client.get(key))!.value).toString();
  for (const author of ['bob', 'ann']) await fixture.prepare(['put', key, record, '--author', author]);
  const read = async () => JSON.parse((await fixture.ctl('history /config/forged/ -w json')).stdout).releases[0];
  expect(await read()).toMatchObject({ by: 'ann', verified: false, editors: ['bob'] });
  await fixture.prepare(`compaction ${(await client.put('/other', '')).header!.revision}`);
  expect(await read()).toMatchObject({ editors: ['ann', 'unknown users'] });
});

it('never prints control characters from a record', async () => {
  const text = 'a\x1b[2J\nRelease 9: b\u202e';
  await config('publish', 'text', 'pool=1', '-m', 'x');
  await putReport('text', { rejection: { release: 2, why: text } }, 0n, text);
  const key = '/_roster/releases//config/text/1';
  const record = JSON.parse(Buffer.from((await client.get(key))!.value).toString());
  await client.put(key, JSON.stringify({ ...record, message: text, by: text, canary: text }));
  const canary = ['pool=2', '-m', 'x', '--canary', '1', '--promote-after', '1s'];
  for (const { stdout, stderr } of [
    await config('status', 'text'),
    await fixture.ctl('history /config/text/'),
    await config('publish', 'text', ...canary),
  ]) {
    expect(stdout + stderr).toContain('[2J');
    expect((stdout + stderr).split('\n').filter((line) => /[\p{Cc}\u202e]|^Release 9/u.test(line))).toEqual([]);
  }
});

it("keeps a team's values out of reports on a shared prefix", async () => {
  const emitWarning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  onTestFinished(() => emitWarning.mockRestore());
  await config('publish', 'common', 'mode=safe', '-m', 'x');
  await config('publish', 'pay', 'token=hunter2', '-m', 'x');
  const application = connect(store.endpoint);
  onTestFinished(() => application.close());
  const schema = z.object({ mode: z.string(), token: z.string() }).superRefine(({ mode, token }, context) => {
    if (mode !== 'safe') context.addIssue({ code: 'custom', message: `${token} needs the safe mode` });
  });
  await application.config(['/config/common/', '/config/pay/'], { instance: 'pay-app', schema });
  fixture.write('pay-host/templates/pay', '{{getv "/config/common/mode"}} {{getv "/config/pay/token"}}');
  fixture.write(
    'pay-host/conf.d/pay.toml',
    `[template]\nsrc = "pay"\ndest = "${fixture.directory}/pay"\nkeys = ["/config/common", "/config/pay"]\ncheck_cmd = "cat {{src}}; grep -q safe {{src}}"`,
  );
  await fixture.startRenderer('pay-host');
  await fixture.waitForOutput('config status /config/common/', /running on 2 of 2/);

  await config('publish', 'common', 'mode=fast', '-m', 'x', '--canary', '2');
  await fixture.waitForOutput('config status /config/common/', /rejected release 2.*rejected release 2/s);
  const { stdout } = await fixture.ctl('get --prefix /_roster/subscribers//config/common/');
  expect(stdout).not.toContain('hunter2');
  expect(emitWarning.mock.calls.map(([warning]) => String(warning)).join()).toContain('hunter2 needs the safe mode');
});

it('rejects an invalid --promote-after even with --plan', async () => {
  const args = ['pool=2', '-m', 'x', '--canary', '1', '--promote-after', 'soon', '--plan'];
  expect(await config('publish', 'planned', ...args)).toMatchObject({
    code: 128,
    stderr: expect.stringContaining('soon'),
  });
});

it('status reads the reports once, regardless of the number of configurations', async () => {
  for (const name of ['one', 'two']) await config('publish', name, 'pool=1', '-m', 'x');
  const range = vi.spyOn(Client.prototype, 'range');
  const { stdout } = await fixture.ctl('config status -w json');
  const reads = range.mock.calls.filter(([{ key }]) =>
    /^\/_roster\/(?:programs|renderers|subscribers)\//.test(key ?? ''),
  );
  range.mockRestore();
  expect([JSON.parse(stdout).length > 1, reads.length]).toEqual([true, 2]);
});

it('--promote-after survives a member restart', async () => {
  await config('publish', 'restart', 'pool=1', '-m', 'first');
  await putReport('restart', { runs: 2 });
  const check = `touch ${fixture.directory}/running; until test -e ${fixture.directory}/down; do sleep 0.05; done`;
  const args =
    'config publish /config/restart/ pool=2 -m x --canary 1 --promote-after 1s --dial-timeout 500ms --command-timeout 2s --check';
  const onStderr = vi.fn();
  const outcome = fixture.ctl([...args.split(' '), check], { onStderr });
  await vi.waitFor(() => fixture.read('running'), { timeout: 30_000 });
  await store.terminate();
  fixture.write('down', '');
  await expect.poll(() => String(onStderr.mock.lastCall)).toContain('the period starts over');
  await store.start();
  expect(await outcome).toMatchObject({ code: 0, stdout: expect.stringContaining('Published release 2') });
});

it.each([
  ['check', 'check_cmd = "grep -q 10 {{src}}"'],
  ['reload', 'reload_cmd = "grep -q 10 DEST"'],
  ['crash', 'exec_cmd = "grep -q 10 DEST && exec sleep 600"'],
])('rejects the values of a release that a renderer has rejected (%s)', async (name, setting) => {
  const [prefix, dest] = [`/config/${name}/`, `${fixture.directory}/${name}`];
  await config('publish', name, 'pool=10', '-m', 'x');
  fixture.write(`${name}-host/templates/pool`, `{{getv "${prefix}pool"}}`);
  fixture.write(
    `${name}-host/conf.d/pool.toml`,
    `[template]\nsrc = "pool"\ndest = "${dest}"\nkeys = ["${prefix}"]\n${setting.replace('DEST', dest)}`,
  );
  await fixture.startRenderer(`${name}-host`);
  await fixture.waitForOutput(`config status ${prefix}`, /running on 1 of 1|reload sent/);
  await config('publish', name, 'pool=50', '-m', 'x');
  await fixture.waitForOutput(`history ${prefix}`, /all, failed/);
  expect((await config('publish', name, 'other=1', '-m', 'x')).stderr).toContain(
    'failed with the same changes to pool',
  );
});
