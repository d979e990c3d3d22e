/** Reports are written by hand, so that each state lasts as long as the test needs it. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Client } from '../../../../client/etcd/client.ts';
import { formatSubscriberKey } from '../../../../model/releases/report.ts';
import { PUBLISHED_PREFIX } from '../../../../model/renderer-report.ts';
import { buildInstanceKeys } from '../../../model/fleet/keys.ts';
import { type EmbeddedStore, startEmbedded } from '../../../support/embedded.ts';
import { type RunOptions, rosterctl } from '../../run-ctl.ts';

let store: EmbeddedStore;
let client: Client;
const ctl = (line: string, options: RunOptions = {}) =>
  rosterctl(['--endpoints', store.endpoint, ...line.split(' ')], options);
const parseLastLine = (text: string) => JSON.parse(text.trim().split('\n').at(-1)!);

beforeAll(async () => {
  store = await startEmbedded();
  client = new Client({ endpoints: [store.endpoint] });
});
afterAll(async () => {
  client?.close();
  await store?.stop();
});

const report = (prefix: string, name: string, fields: object) =>
  client.put(formatSubscriberKey(prefix, name), JSON.stringify({ labels: {}, process: 'p', node: name, ...fields }));

/** Publishes release 2 with `--wait`, and resolves once the command is waiting for the instance `a`. */
async function startWait(prefix: string) {
  await ctl(`config publish ${prefix} pool=1 size=1 -m First`);
  await report(prefix, 'a', { runs: 1 });
  let stderr = '';
  const done = ctl(`config publish ${prefix} pool=2 -m Second --wait -w json`, { onStderr: (text) => (stderr = text) });
  await expect.poll(() => stderr).toContain('0 of 1');
  return { done };
}

it.each([
  ['put', 'put PREFIXpool 1 --author alice', 'alice overwrote PREFIXpool'],
  ['other', 'put PREFIXsize 2 --author alice', 'alice overwrote PREFIXsize'],
  [
    'canary',
    'config publish PREFIX pool=3 -m Third --canary 1 --author eve',
    'eve started a canary for release 3 of PREFIX',
  ],
  ['del', 'del PREFIXpool', 'another client deleted PREFIXpool'],
  ['release', 'config publish PREFIX pool=3 -m Third --author bob', 'bob published release 3 of PREFIX'],
])('fails and says who has replaced its values (%s)', async (name, command, reason) => {
  const prefix = `/config/${name}/`;
  const { done } = await startWait(prefix);
  expect(await ctl(command.replace('PREFIX', prefix))).toMatchObject({ code: 0 });
  await report(prefix, 'a', { runs: 2 });
  const { code, stdout } = await done;
  const expected = { rollout: 'superseded', release: 2, updated: 0, reason: reason.replace('PREFIX', prefix) };
  expect([code, parseLastLine(stdout)]).toMatchObject([1, expected]);
});

it('ignores a new key, and a write of the same value', async () => {
  const prefix = '/config/same/';
  const { done } = await startWait(prefix);
  await client.put(`${prefix}pool`, '2');
  await client.put(`${prefix}new`, '1');
  await report(prefix, 'a', { runs: 2 });
  expect(await done).toMatchObject({ code: 0 });
});

it('never calls an unconfirmed reload updated, in any command', async () => {
  const prefix = '/config/signal/';
  for (const pool of [1, 2]) await ctl(`config publish ${prefix} pool=${pool} -m Test`);
  await report(prefix, 'app', { runs: 2 });
  await report(prefix, 'new', { runs: 2, unconfirmed: true });
  for (const [node, fields] of Object.entries({ old: {}, probed: { verifiesReloads: true } })) {
    const template = { state: 'ok', prefixes: [], reloads: 0, reload: 'SIGHUP', reloadConfirmed: false, ...fields };
    await client.put(`${PUBLISHED_PREFIX}${node}/app.toml`, JSON.stringify({ ...template, runs: { [prefix]: 2 } }));
  }
  const wait = `config publish ${prefix} -m Again --wait`;
  expect(await ctl(wait)).toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/not confirmed: new and old\..*--allow-unconfirmed/s),
  });
  expect(await ctl(`${wait} --allow-unconfirmed`)).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/2 of 4 instances updated, 2 unconfirmed.*not confirmed: new and old\.\n$/s),
  });
  expect(await ctl(`config status ${prefix}`)).toMatchObject({
    code: 0,
    stdout: expect.stringContaining('running on 2 of 4 instances.\n  new: reload sent, not confirmed\n'),
  });
  const { code, stdout } = await ctl(`${wait} --require-confirmed -w json`);
  const result = parseLastLine(stdout);
  expect([code, result]).toMatchObject([1, { rollout: 'unconfirmed', updated: 4, unconfirmed: ['new', 'old'] }]);
  expect(result.instances).toHaveLength(4);
  expect(parseLastLine((await ctl(`config status ${prefix} -w json`)).stdout).instances).toEqual(result.instances);
});

it.each([
  ['no-signal', '', 1],
  ['check', ' --check true', 2],
  ['allowed', ' --allow-unconfirmed', 2],
])('promotes an unconfirmed canary automatically only with another signal (%s)', async (name, flag, release) => {
  const prefix = `/config/${name}/`;
  await ctl(`config publish ${prefix} pool=1 -m First`);
  await report(prefix, 'a', { runs: 2, unconfirmed: true });
  const { code, stderr } = await ctl(`config publish ${prefix} pool=2 -m Try --canary 1 --promote-after 100ms${flag}`);
  expect([code, stderr.includes('cannot confirm a reload')]).toEqual(release === 1 ? [1, true] : [0, false]);
  expect(await ctl(`get ${prefix}pool --print-value-only`)).toMatchObject({ stdout: `${release}\n` });
});

it('does not count an instance as running while it cannot confirm the drift', async () => {
  const prefix = '/config/drift/';
  await ctl(`config publish ${prefix} pool=1 -m First`);
  await report(prefix, 'a', { runs: 1 });
  await client.put(`${prefix}pool`, '2');
  expect(await ctl(`config status ${prefix}`)).toMatchObject({
    code: 0,
    stdout: expect.stringContaining('running on 0 of 1 instances.\n  Unknown because of the drift: a\n'),
  });
});

it('monitors the registered instance that a canary names in its report', async () => {
  const prefix = '/config/named/';
  await ctl(`config publish ${prefix} pool=1 -m First`);
  await report(prefix, 'custom', { runs: 2, service: 'web', instances: ['web-1'] });
  for (const [key, value] of Object.entries(buildInstanceKeys('web', 'host', { id: 'web-1' })))
    await client.put(key, value);
  expect(await ctl(`config publish ${prefix} pool=2 -m Try --canary 1 --promote-after 100ms`)).toMatchObject({
    code: 0,
  });
});
