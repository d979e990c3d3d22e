import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { openReleasedKeys } from '../../../confd/keys/released-mirror.ts';
import { Renderer } from '../../../confd/render/renderer.ts';
import { parseResourceTable } from '../../../confd/resources/template-resource.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { WAIT_TIMEOUT_MS } from '../../support/timeouts.ts';
import { RendererFixture } from '../renderer-fixture.ts';

const POOL = '{{getv "/config/web/pool"}}';
const poll = <T>(read: () => T) => expect.poll(read, { timeout: WAIT_TIMEOUT_MS });

describe('a resource without max_parallel', () => {
  const parse = (fields: object) => {
    const template = { src: 'a', dest: '/b', keys: ['/config/web'], ...fields };
    return parseResourceTable('web.toml', { template }, { templateDir: '/', prefix: '', prefixMode: 'replace' })[0]!;
  };

  it('accepts the rollout fields if it restarts its program', () => {
    expect(parse({ exec_cmd: 'a', min_available: 2, min_healthy: '1s', rollout_group: 'g' }).rollout).toMatchObject({
      group: 'g',
      isDefault: true,
      policy: { maxParallel: { amount: 25, unit: 'percent' }, minAvailable: 2, minHealthyMs: 1_000 },
    });
  });

  it.each([
    { reload_cmd: 'a' },
    { exec_cmd: 'a', reload_signal: 'HUP' },
    { exec_cmd: 'a', keys: ['/'] },
    { exec_cmd: 'a', for_each: '/config/web', dest: '/{{name}}' },
  ])('takes no turns with %j', (fields) => {
    expect(parse(fields)).toMatchObject({ rollout: undefined, warnings: [] });
    expect(() => parse({ ...fields, min_healthy: '1s' })).toThrow('min_healthy: requires max_parallel');
  });
});

describe('a program that the renderer restarts', () => {
  const fixture = new RendererFixture();
  const publish = async (pool: number) => {
    const args = ['config', 'publish', '/config/web/', `pool=${pool}`, '-m', 'Test'];
    expect(await rosterctl(args, { env: { ETCDCTL_ENDPOINTS: fixture.endpoint } })).toMatchObject({ code: 0 });
  };

  /** The program logs its host and its files to `starts`, and crashes if they contain 50. */
  async function startHost(node: string, names: readonly string[], fields = 'min_healthy = "1s"') {
    const confDir = join(fixture.directory, node);
    for (const name of ['conf.d', 'templates']) await mkdir(join(confDir, name), { recursive: true });
    const script = `v=$(cat ${confDir}/*.out); echo ${node} $v >> ${fixture.outPath('starts')}; case $v in *50*) exit 1; esac`;
    const writeTemplate = (name: string, text: string) => writeFile(join(confDir, 'templates', name), `${text}\n`);
    const define = (name: string, { keys = '/config/web', seconds = 600 } = {}) =>
      writeFile(
        join(confDir, `conf.d/${name}.toml`),
        `[template]\nsrc = "${name}"\ndest = "${confDir}/${name}.out"\nkeys = ["${keys}"]
        exec_cmd = '${script}; exec sleep ${seconds}'\n${fields.replace('DIR', confDir)}`,
      );
    for (const name of names) await Promise.all([writeTemplate(name, POOL), define(name)]);
    const { client } = fixture;
    const options = { confDir, log: silentLogger, rolloutStore: { client, node }, services: { client } };
    const renderer = new Renderer(openReleasedKeys(client, node), { ...options, allowEmptyServices: true });
    const stop = new AbortController();
    const done = renderer.run({ mode: 'watch', intervalMs: 600_000 }, stop.signal);
    onTestFinished(() => {
      stop.abort();
      return done;
    });
    const listStates = () => renderer.status().map(({ rollout, state }) => rollout ?? `no turns, ${state}`);
    const remove = (name: string) => rm(join(confDir, `conf.d/${name}.toml`));
    return { renderer, writeTemplate, define, remove, listStates };
  }

  const listStarts = () => fixture.readLines('starts');
  const listValues = () => listStarts().map((line) => line.slice('a '.length));

  it.each([[['x']], [['x', 'y']]])('gets a crashing release on one host only, with the resources %j', async (names) => {
    const files = (pool: number) => names.map(() => pool).join(' ');
    await publish(10);
    const hosts = [await startHost('a', names), await startHost('b', names)];
    const listStates = () => new Set(hosts.flatMap((host) => host.listStates()));
    await poll(listStates).toEqual(new Set(['current']));
    await publish(20);
    await poll(listValues).toEqual([10, 10, 20, 20].map(files));
    await poll(listStates).toEqual(new Set(['current']));
    await publish(50);
    await poll(listValues).toEqual([10, 10, 20, 20, 50, 20].map(files));
    await poll(() => [...listStates()].filter((state) => state === 'current' || state === 'waiting')).toEqual([]);
    const [crashed, restored] = listStarts().slice(4);
    expect([restored![0], listStarts().length]).toEqual([crashed![0], 6]);
  });

  it.each([
    ['probe_cmd', 'probe_cmd = "! grep -q 30 DIR/y.out"\nprobe_cmd_timeout = "1s"'],
    ['check_cmd', 'check_cmd = "! { echo {{src}} | grep -q y.out && grep -q 30 {{src}}; }"'],
  ])('returns to all of its previous files if one resource fails its %s', async (_name, field) => {
    await publish(10);
    const host = await startHost('a', ['x', 'y'], `min_healthy = "1s"\n${field}`);
    await poll(host.listStates).toEqual(['current', 'current']);
    await publish(30);
    await poll(host.listStates).toEqual(['halted', 'halted']);
    await poll(() => listStarts().at(-1)).toBe('a 10 10');
    await publish(20);
    await poll(host.listStates).toEqual(['current', 'current']);
    await poll(() => listStarts().at(-1)).toBe('a 20 20');
  });

  it('takes turns from the first release until a template of the program lists services', async () => {
    await fixture.put({ '/config/web/pool': '10' });
    const host = await startHost('a', ['x', 'y']);
    await poll(host.listStates).toEqual(['no turns, in sync', 'no turns, in sync']);
    await publish(10);
    await poll(host.listStates).toEqual(['current', 'current']);
    await host.writeTemplate('y', '{{range service "web"}}{{.Port}}{{end}}none');
    await poll(host.listStates).toEqual(['no turns, in sync', 'no turns, in sync']);
    await poll(listStarts).toEqual(['a 10 10', 'a 10 none']);
    await host.remove('y');
    await poll(host.listStates).toEqual(['current']);
  });

  it('takes no turns while one of its resources reads keys without releases', async () => {
    await publish(10);
    const host = await startHost('a', ['x']);
    await poll(host.listStates).toEqual(['current']);
    await host.writeTemplate('y', 'other');
    await host.define('y', { keys: '/config/website' });
    await poll(host.listStates).toEqual(['no turns, in sync', 'no turns, in sync']);
  });

  it('takes no turns with max_parallel = "100%"', async () => {
    await publish(10);
    const host = await startHost('a', ['x'], 'max_parallel = "100%"');
    await poll(host.listStates).toEqual(['no turns, in sync']);
  });

  it('keeps its program running after an edit of exec_cmd, which would reach all hosts at once', async () => {
    await publish(10);
    const host = await startHost('a', ['x']);
    await poll(host.listStates).toEqual(['current']);
    await host.define('x', { seconds: 601 });
    await poll(() => host.renderer.definitionErrors.map(({ message }) => message)).toEqual([
      expect.stringContaining('cannot wait for its turn'),
    ]);
    await publish(20);
    await poll(listStarts).toEqual(['a 10', 'a 20']);
  });
});
