/** Drains a host that runs the last released agent, with the permissions of its preset, and then upgrades the agent. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { listGrants } from '../../../model/access/presets.ts';
import { eventually } from '../../registrator/wait.ts';
import { startEmbedded } from '../../support/embedded.ts';
import { freePort } from '../../support/ports.ts';
import { LAST_RELEASED } from '../../support/released-versions.ts';
import { COMPILE_CACHE_ENV } from '../../support/roster.ts';
import { buildVersion, hasCommit, type VersionBuild } from '../cluster/releases.ts';
import { TestDeployment } from './deployment.ts';

const { commit, version } = LAST_RELEASED;
const [AGENT, ROOT] = ['agent:secret', 'root:secret'];

describe.runIf(hasCommit(commit))(`an agent of version ${version}`, () => {
  let old: VersionBuild;
  beforeAll(() => {
    old = buildVersion(commit);
  });
  afterAll(() => old?.remove());

  async function setUp() {
    const store = await startEmbedded();
    const site = new TestDeployment(store.endpoint);
    onTestFinished(async () => {
      await site.close();
      await store.stop();
    });
    const presets: { listGrants: typeof listGrants } = await import(
      pathToFileURL(join(old.folder, 'dist/model/access/presets.js')).href
    );
    for (const line of [`user add ${AGENT}`, 'role add agent', 'user grant-role agent agent']) await site.prepare(line);
    for (const { prefix, access } of presets.listGrants('agent', { service: ['web'], node: ['a'] }))
      await site.prepare(`role grant-permission agent --prefix ${access} ${prefix}`);
    for (const line of [`user add ${ROOT}`, 'user grant-role root root', 'auth enable']) await site.prepare(line);
    site.users = { agent: AGENT, operator: ROOT };
    const port = await freePort();
    const flags = ['--no-docker', '--hostname=a', '--ip=127.0.0.1', '--tags=eu', `--api=${port}`];
    flags.push(`--state-dir=${join(site.directory, 'state')}`);
    const env = (user: string) => ({ ETCDCTL_ENDPOINTS: store.endpoint, ETCDCTL_USER: user, ...COMPILE_CACHE_ENV });
    const child = spawn(process.execPath, [old.main, 'registrator', ...flags], { env: env(AGENT), stdio: 'ignore' });
    onTestFinished(() => void child.kill('SIGKILL'));
    const ask = async (method: string, path: string, body?: object): Promise<number> =>
      (await fetch(`http://127.0.0.1:${port}${path}`, { method, ...(body && { body: JSON.stringify(body) }) })).status;
    await eventually('the old agent', async () => (await ask('GET', '/ready').catch(() => 0)) === 200);
    return {
      site,
      ask,
      runOldCtl: (line: string) =>
        promisify(execFile)(process.execPath, [join(old.folder, 'dist/ctl/main.js'), ...line.split(' ')], {
          env: env(ROOT),
        }),
      startNew: () => site.startAgentWithArgs(flags),
      async stopOld() {
        child.kill('SIGUSR2');
        await once(child, 'exit');
      },
    };
  }

  it('drains with its node, which stays drained after the upgrade', async () => {
    const { site, ask, runOldCtl, startNew, stopOld } = await setUp();
    await ask('POST', '/services', { name: 'web', id: 'before', port: 81 });
    await site.prepare('service weight web before 7');
    await site.prepare('node drain a --force');
    expect(await runOldCtl('service list')).toEqual({
      stdout: expect.stringMatching(/^SERVICE.*\nweb +0\/1 +1 draining +eu\n$/),
      stderr: '',
    });
    expect((await runOldCtl('node list')).stderr).toBe('');
    await stopOld();
    await startNew();
    await ask('POST', '/services', { name: 'web', id: 'after', port: 82 });
    expect((await site.ctl('service list')).stdout).toMatch(/web +0\/2 +2 draining/);
    await site.prepare('node resume a');
    await site.prepare('service weight web before default');
    await site.waitForOutput('get /catalog/web/before', /"state":"up","weight":1,/);
  });

  it('loses no API registration in the upgrade, and revives none', async () => {
    const { site, ask, startNew, stopOld } = await setUp();
    const check = { ttl: '1m' };
    const details = { tags: ['blue'], attrs: { zone: 'z' }, weight: 3, addresses: { lan: '10.0.0.1' } };
    await ask('POST', '/services', { name: 'web', id: 'plain', port: 81, ...details });
    for (const [at, id] of ['beating', 'sick', 'gone'].entries())
      await ask('POST', '/services', { name: 'web', id, port: 82 + at, check });
    await ask('PUT', '/v1/agent/service/register', { Name: 'web', ID: 'consul', Port: 85 });
    await ask('PUT', '/services/web/beating/pass');
    await ask('PUT', '/services/web/sick/fail');
    await ask('DELETE', '/services/web/gone');
    const listUsable = async () => (await site.ctl('get --prefix /services/')).stdout;
    const usable = await site.waitForOutput('get --prefix /services/', /beating/);
    const plain = (await site.ctl('get /catalog/web/plain')).stdout;
    await stopOld();

    const upgraded = await startNew();
    expect(await listUsable()).toBe(usable);
    expect((await site.ctl('get /catalog/web/plain')).stdout.replace(',"unchecked":true', '')).toBe(plain);
    await site.waitForOutput('failing', /web\/plain.*lost in the upgrade/s);
    expect(await ask('GET', '/services/web/gone')).toBe(404);
    expect(await ask('PUT', '/services/web/beating/pass')).toBe(200);
    expect(await listUsable()).toBe(usable);
    expect(await ask('PUT', '/services/web/beating/fail')).toBe(200);
    expect(await ask('PUT', '/services/web/sick/pass')).toBe(200);
    await site.waitForOutput('get --prefix /services/', /^(?!.*beating).*sick/s);

    await ask('DELETE', '/services/web/sick');
    await ask('POST', '/services', { name: 'web', id: 'transient', port: 86, keep: false });
    await upgraded.stop('SIGUSR2');
    await startNew();
    expect((await listUsable()).match(/^127.*/gm)?.sort()).toEqual(['127.0.0.1:81', '127.0.0.1:85']);
  });
});
