/** The service and node commands never report success while traffic still goes to the wrong place. */
import { once } from 'node:events';
import { createServer } from 'node:net';
import { describe, it } from 'vitest';
import { buildInstanceKeys, buildProcessKeys, type Keys } from '../../model/fleet/keys.ts';
import { eventually } from '../../registrator/wait.ts';
import { startEmbedded } from '../../support/embedded.ts';
import { freePort } from '../../support/ports.ts';
import { TestDeployment } from './deployment.ts';

async function withDeployment(run: (deployment: TestDeployment) => Promise<void>): Promise<void> {
  const store = await startEmbedded();
  const testDeployment = new TestDeployment(store.endpoint);
  try {
    await run(testDeployment);
  } finally {
    await testDeployment.close();
    await store.stop();
  }
}

/** `<name>.live` holds the content that the last reload activated. */
function startRenderer(deployment: TestDeployment, templates: Record<string, string>) {
  for (const [name, text] of Object.entries(templates)) {
    const dest = `${deployment.directory}/${name}`;
    deployment.write(`lb/templates/${name}.tmpl`, text);
    deployment.write(
      `lb/conf.d/${name}.toml`,
      `[template]\nsrc = "${name}.tmpl"\ndest = "${dest}"\nreload_cmd = "cp ${dest} ${dest}.live"\nconfirm_reload = "status"\n`,
    );
  }
  return deployment.startRenderer('lb');
}

async function put(deployment: TestDeployment, keys: Keys): Promise<void> {
  for (const [key, value] of Object.entries(keys)) await deployment.prepare(['put', key, value]);
}

const readOutput = async (deployment: TestDeployment, line: string): Promise<string> =>
  (await deployment.ctl(line)).stdout;

describe('service and node commands', () => {
  it('show 0/0 for a service that a template references by name, but not for one that it only enumerates', ({
    expect,
  }) =>
    withDeployment(async (deployment) => {
      const agent = await deployment.startAgent(
        'a',
        [
          { name: 'web', port: 81 },
          { name: 'batch', port: 82 },
        ],
        ['--on-stop=release'],
      );
      await startRenderer(deployment, { out: '{{len (service "web")}} {{len (service "wbe")}} {{len services}}' });
      await deployment.waitForOutput('service list', /batch +1\/1 +unchecked\nwbe +0\/0 +no instances\nweb +1\/1/);
      await agent.stop();
      await deployment.waitForOutput('service list', /STATUS\nwbe +0\/0 +no instances\nweb +0\/0 +no instances\n$/);
      expect(await readOutput(deployment, 'service explain web')).toContain('templates on lb use it');
      expect(await deployment.ctl('failing web')).toMatchObject({
        code: 1,
        stdout: expect.stringContaining('no instances'),
      });
      expect((await deployment.ctl('failing batch')).stderr).toContain('service "batch" not found');
      expect(await readOutput(deployment, 'service list --prefix /svc')).toBe('No services are registered.\n');
    }));

  it('resume an instance drained under its former Consul ID, unless another instance would be affected', ({ expect }) =>
    withDeployment(async (deployment) => {
      const consul = { id: 'web1', formerId: 'web1' };
      await put(deployment, {
        '/catalog/web/a:web1:80': JSON.stringify({ ip: '10.0.0.1', port: 80, state: 'draining', consul }),
        '/catalog/web/b:web1:80': JSON.stringify({ ip: '10.0.0.2', port: 80, state: 'draining', consul }),
        '/_roster/overrides/web/web1': '{"state":"draining"}',
      });
      expect(await deployment.ctl('service resume web a:web1:80')).toMatchObject({
        code: 1,
        stderr: expect.stringContaining('former ID "web1"'),
      });
      expect(await readOutput(deployment, 'service list')).toMatch(/0\/2 +2 draining/);
      await deployment.ctl('service drain web b:web1:80');
      expect((await deployment.ctl('service resume web a:web1:80')).code).toBe(0);
      expect((await readOutput(deployment, 'get --keys-only --prefix /_roster/overrides/')).trim()).toBe(
        '/_roster/overrides/web/b:web1:80',
      );
    }));

  it('wait for templates that select unhealthy or drained instances', ({ expect }) =>
    withDeployment(async (deployment) => {
      const check = { tcp: true, fall: 1, grace: 0 };
      await deployment.startAgent('a', [{ name: 'web', id: 'one', port: await freePort(), check }]);
      await put(deployment, buildInstanceKeys('web', 'b', { id: 'stuck', state: 'failing' }));
      await startRenderer(deployment, {
        open: '{{range or (service "web") (service "web" "unhealthy")}}{{.ID}} {{end}}',
        any: '{{range service "web" "any"}}{{.ID}} {{end}}',
      });
      await deployment.waitForOutput('service explain web', /one: in use by any on lb; open on lb \(unhealthy\)/);
      expect(await deployment.ctl('service drain web one --wait')).toMatchObject({
        code: 0,
        stdout: 'Draining one. Removed from open on lb. Applied to any on lb.\n',
        stderr: expect.stringContaining('any on lb may still send traffic to one'),
      });
      expect(deployment.read('open.live')).toBe('stuck ');
      expect((await deployment.ctl('node drain b --wait --timeout 200ms')).stderr).toContain('no agent has applied');
    }));

  it("warn while another instance shares the drained instance's address", ({ expect }) =>
    withDeployment(async (deployment) => {
      await deployment.startAgent('a', [
        { name: 'web', id: 'old', port: 81 },
        { name: 'web', id: 'new', port: 81 },
        { name: 'web', id: 'other', port: 82 },
      ]);
      await startRenderer(deployment, { out: '{{range service "web"}}{{.Port}} {{end}}' });
      await deployment.waitForOutput('service explain web', /out on lb: up to date/);
      expect(await deployment.ctl('service drain web old --wait')).toMatchObject({
        stdout: 'Draining old. Applied to out on lb.\n',
        stderr: expect.stringMatching(/:81 may still receive traffic: it is also registered as new\n/),
      });
      expect((await deployment.ctl('service maintenance web old')).stderr).toContain('also registered as new');
      expect(await deployment.ctl('service drain web new --wait')).toMatchObject({
        stdout: 'Draining new. Removed from out on lb.\n',
        stderr: '',
      });
      expect(deployment.read('out.live')).toBe('82 ');
    }));

  it('require a new passing check after a drain', ({ expect }) =>
    withDeployment(async (deployment) => {
      const port = await freePort();
      const application = createServer((socket) => socket.destroy());
      await once(application.listen(port, '127.0.0.1'), 'listening');
      try {
        await deployment.startAgent('a', [{ name: 'web', port, check: { tcp: true, interval: '1h' } }]);
        await deployment.waitForOutput('service list', /1\/1/);
        await deployment.ctl('node drain a --force');
        await once(application.close(), 'close');
        expect(await readOutput(deployment, 'node resume a')).toBe(`Resumed a:web:${port}.\n`);
        expect((await deployment.ctl('service wait web --timeout 100ms')).code).toBe(1);
        await deployment.waitForOutput('service list', /1 unhealthy/);
        application.listen(port, '127.0.0.1');
        expect((await deployment.ctl('service wait web --timeout 20s')).code).toBe(0);
      } finally {
        application.close();
      }
    }));

  it('undo only their own drain, and keep the reason across a weight change', ({ expect }) =>
    withDeployment(async (deployment) => {
      await deployment.startAgent(
        'a',
        ['x', 'y', 'z'].map((id, at) => ({ name: 'web', id, port: 81 + at })),
      );
      await deployment.ctl('service maintenance web x -m disk');
      await deployment.ctl('service weight web x 5 -m tuning');
      expect(await readOutput(deployment, 'service drain web --all --force -m deploy')).toBe(
        'Draining y and z. Still in maintenance: x.\n',
      );
      expect(await readOutput(deployment, 'service resume web --all')).toBe(
        'Resumed y and z. Still in maintenance: x.\n',
      );
      expect(await readOutput(deployment, 'service get web')).toMatch(/^x .* 5 +maintenance .*: disk$/m);
      expect(await readOutput(deployment, 'service resume web --all')).toBe('Resumed x.\n');

      await deployment.ctl('service drain web x');
      for (const line of ['node drain a --force', 'node drain a', 'service drain web y']) await deployment.ctl(line);
      expect(await readOutput(deployment, 'node list')).toContain('alive, drained, 3 instances draining');
      expect(await readOutput(deployment, 'service resume web y')).toBe('Still drained by "node drain": y.\n');
      expect(await readOutput(deployment, 'node resume a')).toBe(
        'Resumed y and z. Still drained by "service drain": x.\n',
      );
      expect(await readOutput(deployment, 'service resume web x')).toBe('Resumed x.\n');
      expect(await readOutput(deployment, 'get --prefix /_roster/drains/')).toBe('');

      await put(deployment, buildInstanceKeys('db', 'b', { state: 'maintenance' }));
      expect(await deployment.ctl('service resume db --all')).toMatchObject({
        code: 1,
        stderr: expect.stringContaining('consul maint'),
      });
    }));

  it('clear a node drain for instances that move to another node, and keep their other overrides', ({ expect }) =>
    withDeployment(async (deployment) => {
      const services = ['x', 'y', 'z'].map((id, at) => ({ name: 'web', id, port: 81 + at }));
      const first = await deployment.startAgent('a', services, ['--on-stop=release']);
      for (const line of ['service weight web x 5', 'service drain web y', 'node drain a --force'])
        await deployment.ctl(line);
      await first.stop();
      await deployment.startAgent('b', services.slice(0, 2));
      await deployment.waitForOutput('get --prefix /_roster/drains/ --keys-only', /^\S+\/z\s*$/);
      await deployment.waitForOutput('service get web', /^x +b .* 5 +unchecked.*\ny +b .* draining/m);
      expect(await readOutput(deployment, 'service resume web y')).toBe('Resumed y.\n');
      expect(await readOutput(deployment, 'node resume a')).toBe('Resumed z.\n');
    }));

  it("report the same holds as the agent's metrics and health endpoints on both ports", ({ expect }) =>
    withDeployment(async (deployment) => {
      const [api, listen] = [await freePort(), await freePort()];
      const read = async (port: number, path: string) => (await fetch(`http://127.0.0.1:${port}${path}`)).text();
      await deployment.startAgent('reader', [], [`--api=${api}`, `--listen=${listen}`, '--no-hold-probes']);
      const owner = await deployment.startAgent('a', [{ name: 'web', port: 81 }], ['--ttl=2']);
      await eventually('the instance', async () => (await read(api, '/v1/health/service/web')).includes('a:web:81'));
      await deployment.waitForOutput('get --prefix /_roster/holds/instances/web/', /leases/);
      await owner.stop('SIGUSR2');
      // On a busy machine, the node list may still show a hold from an earlier expiry.
      await eventually('the hold', async () => (await read(api, '/health')).includes('holding'));
      await deployment.waitForOutput('node list', /holding 1 instance of web/);
      for (const port of [api, listen]) {
        expect(await read(port, '/metrics')).toContain('roster_reader_held_instances{service="web"} 1');
        expect(await read(port, '/health')).toContain('holding expired instances of "web"');
      }
    }));

  it('reject a node drain if the instances are under a different prefix', ({ expect }) =>
    withDeployment(async (deployment) => {
      await deployment.startAgent('a', [{ name: 'web', id: 'custom', port: 81 }], ['--prefix', '/svc']);
      await deployment.waitForOutput('node list', /a +agent +\S+ +1 +alive/);
      expect(await deployment.ctl('node drain a')).toMatchObject({
        code: 1,
        stderr: expect.stringMatching(/cannot drain web.*\n.*--prefix/),
      });
      await deployment.waitForOutput('service get web --prefix /svc', /custom +a /);
      expect(await deployment.ctl('node drain a --force --prefix /svc')).toMatchObject({
        code: 0,
        stdout: 'Draining custom.\n',
      });
      expect(await readOutput(deployment, 'node resume a --prefix /svc')).toBe('Resumed custom.\n');
    }));

  it('find the node of a held instance with a custom ID, and omit a replaced exec instance', ({ expect }) =>
    withDeployment(async (deployment) => {
      const marker = (writer: string) => JSON.stringify({ leases: { '/services/': '1' }, writer, writtenMs: 1 });
      const holds = [{ service: 'web', instances: ['custom'], since: '2026-01-01T00:00:00Z' }];
      await put(deployment, {
        '/_roster/holds/instances/web/custom': marker('a'),
        '/_roster/holds/instances/hello/b:hello:1': marker('b/hello/b:hello:1'),
        ...buildProcessKeys('a', { instances: 1, services: { web: 1 } }, false),
        ...buildProcessKeys('lb', { role: 'renderer', holds }),
      });
      expect(await readOutput(deployment, 'service list')).toMatch(/STATUS\nweb +0\/1 +1 held\n$/);
      expect((await deployment.ctl('service get hello')).stderr).toContain('not found');
      expect(await readOutput(deployment, 'service weight web --node a 2')).toBe('Set the weight of custom to 2.\n');
      expect((await deployment.ctl('node drain a')).stderr).toContain('no serving instance left');
      expect(await readOutput(deployment, 'node drain a --force')).toBe('Draining custom.\n');
      await put(deployment, buildProcessKeys('b', { instances: 1, services: { hello: 1 } }, false));
      expect(await readOutput(deployment, 'service list')).toMatch(/hello +0\/1 +1 expired/);
      expect(await readOutput(deployment, 'service get hello')).toMatch(/b:hello:1 +b +expired/);
      expect((await deployment.ctl('failing hello')).code).toBe(1);
    }));

  it('filter by tag, and flag a service whose weights are all 0', ({ expect }) =>
    withDeployment(async (deployment) => {
      await deployment.startAgent('a', [
        { name: 'web', port: 81, tags: ['blue'] },
        { name: 'web', port: 82 },
        { name: 'db', port: 83 },
      ]);
      expect(await readOutput(deployment, 'service list --tag blue')).toMatch(/TAGS\nweb +1\/1 +unchecked +blue\n$/);
      expect((await readOutput(deployment, 'service get web --tag blue')).match(/a:web:\d+/g)).toEqual(['a:web:81']);
      expect((await deployment.ctl('service weight web a:web:81 0')).stderr).toBe('');
      expect((await deployment.ctl('service weight web a:web:82 0 --force')).stderr).toContain(
        'will receive no traffic',
      );
      expect(await readOutput(deployment, 'service list')).toMatch(/web +2\/2 +no traffic \(all weights are 0\)/);
      expect((await deployment.ctl('service wait web --timeout 100ms')).stderr).toContain('all weights are 0');
      expect((await deployment.ctl('failing web')).code).toBe(1);
    }));
});

it('resolves dotted names the same way in both template languages, and warns once about untagged instances', ({
  expect,
}) =>
  withDeployment(async (deployment) => {
    await put(deployment, {
      ...buildInstanceKeys('api.v2', 'a'),
      ...buildInstanceKeys('web', 'a', { tags: ['blue'] }),
      '/services/web/old': '10.0.0.2:80',
    });
    const renderer = await startRenderer(deployment, {
      go: '{{range service "blue.web"}}{{.Node}}{{end}} {{range services}}{{len (service .Name)}}{{end}}',
      hbs: '{{#service "blue.web"}}{{node}}{{/service}} {{#each (services)}}{{#service this}}.{{/service}}{{/each}}',
    });
    expect([deployment.read('go'), deployment.read('hbs')]).toEqual(['a 12', 'a ...']);
    await eventually('the warning', () => renderer.warnings.length > 0);
    expect(renderer.warnings).toEqual([expect.stringContaining('with the json layout')]);
  }));
