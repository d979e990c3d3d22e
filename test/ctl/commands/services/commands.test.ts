/**
 * Tests the service and node commands against Roster and etcd. Each user has only the permissions listed in
 * docs/keys.md.
 */

import { createServer } from 'node:net';
import { describe, type ExpectStatic, it } from 'vitest';
import { listGrants, type Preset } from '../../../../model/access/presets.ts';
import { TestDeployment } from '../../../e2e/fleet/deployment.ts';
import { buildProcessKeys } from '../../../model/fleet/keys.ts';
import { eventually } from '../../../registrator/wait.ts';
import { freePort } from '../../../support/ports.ts';
import { type Store, tieredStores } from '../../stores.ts';

const ROOT = 'root:pw';

const formatPresetGrants = (preset: Preset) => listGrants(preset).map(({ access, prefix }) => `${access} ${prefix}`);
const GRANTS = {
  agent: formatPresetGrants('agent'),
  renderer: formatPresetGrants('renderer'),
  operator: [
    ...formatPresetGrants('viewer'),
    ...['overrides', 'drains', 'holds', 'nodes'].map((name) => `readwrite /_roster/${name}/`),
  ],
};

async function addUser(fixture: TestDeployment, name: string, grants: readonly string[]): Promise<string> {
  const lines = [`user add ${name}:pw`, `role add ${name}`, `user grant-role ${name} ${name}`];
  for (const line of [...lines, ...grants.map((grant) => `role grant-permission --prefix ${name} ${grant}`)]) {
    const { code, stderr } = await fixture.ctl(line);
    if (code !== 0) throw new Error(`${line}: ${stderr}`);
  }
  return `${name}:pw`;
}

/**
 * Runs a test with authentication enabled. The user `old` has only the permissions to register services and to mark
 * them for holds.
 */
async function withAuthFixture(
  start: () => Promise<Store>,
  run: (site: TestDeployment) => Promise<void>,
): Promise<void> {
  const store = await start();
  const fixture = new TestDeployment(store.endpoint);
  try {
    const users: TestDeployment['users'] = {};
    for (const role of ['agent', 'renderer', 'operator'] as const) {
      users[role] = await addUser(fixture, role, GRANTS[role]);
    }
    await addUser(
      fixture,
      'old',
      GRANTS.agent.filter((grant) => !grant.includes('nodes')),
    );
    await addUser(fixture, 'root', []);
    await fixture.prepare('auth enable');
    fixture.users = users;
    await run(fixture);
  } finally {
    await fixture.close();
    await store.stop();
  }
}

const TEMPLATE = `{{range getvs "/services/web/*"}}server {{.}};\n{{end}}`;

function startRenderer(fixture: TestDeployment, node: string) {
  fixture.write(`${node}/templates/web.tmpl`, TEMPLATE);
  const check = `if test -e ${fixture.directory}/reject; then echo bad upstream; exit 1; fi`;
  fixture.write(
    `${node}/conf.d/web.toml`,
    `[template]\nsrc = "web.tmpl"\ndest = "${fixture.directory}/${node}/nginx.conf"\nkeys = ["/services/web"]\ncheck_cmd = "${check}"\n`,
  );
  return fixture.startRenderer(node);
}

function createAssertions(fixture: TestDeployment, expect: ExpectStatic) {
  return {
    async ok(line: string | readonly string[]): Promise<string> {
      const { code, stdout, stderr } = await fixture.ctl(line);
      expect({ line, code, stderr }).toEqual({ line, code: 0, stderr: '' });
      return stdout;
    },
    async fails(line: string, pattern: RegExp, code = 1): Promise<void> {
      expect(await fixture.ctl(line)).toMatchObject({ code, stderr: expect.stringMatching(pattern) });
    },
  };
}

const putAsRoot = async (fixture: TestDeployment, keys: Record<string, string>): Promise<void> => {
  for (const [key, value] of Object.entries(keys)) await fixture.prepare(['put', key, value], ROOT);
};

describe.concurrent.each(tieredStores)('on %s', (kind, start) => {
  it('lists, drains, reweights, explains and waits for instances', ({ expect }) =>
    withAuthFixture(start, async (fixture) => {
      const { ok, fails } = createAssertions(fixture, expect);
      const closedPort = await freePort();
      const db = { name: 'db', id: 'primary', port: closedPort, check: { tcp: true, fall: 1, grace: 0 } };
      const agents = await Promise.all([
        fixture.startAgent('app-1', [{ name: 'web', port: 81, weight: 2, tags: ['blue'], attrs: { zone: 'a' } }, db]),
        fixture.startAgent('app-2', [{ name: 'web', port: 82 }]),
      ]);
      await fixture.waitForOutput('service get db', /primary +app-1 .* unhealthy +\d+s +.*(?:refused|REFUSED)/);
      expect(await ok('service list')).toBe(
        'SERVICE  HEALTHY  STATUS       TAGS\ndb       0/1      1 unhealthy\nweb      2/2      unchecked    blue\n',
      );
      expect(await ok('service get web')).toMatch(
        /^app-1:web:81 +app-1 +127.0.0.1:81 +a +2 +unchecked +(?:\d+s +)?blue$/m,
      );
      expect((await fixture.ctl('failing db')).stdout).toContain(' on app-1 since ');

      await fails('service get wbe', /service "wbe" not found\nhint: did you mean "web"\?/);
      await fails('service get WEB', /hint: did you mean "web"\?/);
      await fails('service drain web app-1:web:80', /no instance "app-1:web:80"\nhint: did you mean "app-1:web:81"\?/);
      await fails('service drain web --node app-3', /no instance on node "app-3"/);
      await fails('service drain web', /exactly one of/, 128);
      await fails('service weight web --all 65536', /invalid weight/, 128);
      await fails('service wait web --rendered', /no renderer reports web/);
      await fails(
        'service wait web --healthy 3 --timeout 100ms',
        /timed out after 100ms: web has 2 unchecked instances/,
      );
      expect(await ok('get --prefix /_roster/overrides/')).toBe('');

      const renderers = await Promise.all([startRenderer(fixture, 'lb-1'), startRenderer(fixture, 'lb-2')]);
      await fixture.waitForOutput('service explain web', /lb-1: up to date\n.*lb-2: up to date/);
      await ok('service weight web app-2:web:82 5');
      // The template reads keys, which do not say that an instance is draining.
      expect(
        await fixture.ctl(['service', 'drain', 'web', '--node', 'app-2', '-m', 'kernel upgrade', '--wait']),
      ).toMatchObject({
        code: 0,
        stdout: 'Draining app-2:web:82. Removed from nginx.conf on lb-1 and lb-2.\n',
        stderr: 'Warning: requests from lb-1 and lb-2 may still be open; they cannot be counted\n',
      });
      expect([fixture.read('lb-1/nginx.conf'), fixture.read('lb-2/nginx.conf')]).toEqual(
        Array(2).fill('server 127.0.0.1:81;\n'),
      );
      expect(await ok('get --print-value-only /_roster/overrides/web/app-2:web:82')).toBe(
        '{"state":"draining","weight":5}\n',
      );
      expect(JSON.parse(await ok('service get web -w json')).instances[1]).toMatchObject({
        state: 'draining',
        weight: 5,
        inUse: false,
        detail: kind === 'etcd' ? '' : 'operator: kernel upgrade',
      });
      await ok('service resume web --all');
      await ok('service wait web --healthy 2 --rendered');
      expect(fixture.read('lb-2/nginx.conf')).toContain(':82');
      expect(await ok('service get web')).toMatch(/:82 +- +5 +unchecked/);
      await ok('service weight web --all default');
      expect(await ok('get --prefix /_roster/overrides/')).toBe('');

      fixture.write('reject', '');
      await ok('service maintenance db primary');
      await ok('node drain app-1');
      await fixture.waitForOutput(
        'service explain web',
        /:81: not in use \(draining\)[\s\S]*override[\s\S]*nginx.conf on lb-1: check: .*/,
      );
      await fails(
        'service drain web --node app-1 --wait --timeout 200ms',
        /timed out.*nginx.conf on lb-1: check[\s\S]*override is saved/,
      );
      await ok('node resume app-1');
      await ok('service resume web --node app-1');
      expect(await ok('service list')).toMatch(/db +0\/1 +1 in maintenance.*\nweb +2\/2/);

      // A renderer whose reports have expired must not be overlooked.
      await putAsRoot(fixture, buildProcessKeys('lb-3', { role: 'renderer', uses: ['web'] }, false));
      await fails('service wait web --rendered', /renderer on lb-3: unreachable/);
      const stale = [{ reader: 'renderer', cause: 'rejected' }];
      await putAsRoot(fixture, buildProcessKeys('lb-3', { role: 'renderer', uses: ['web'], stale }));
      await fails('service wait web --rendered', /renderer on lb-3: stale \(rejected\)/);
      expect((await fixture.ctl('failing')).stdout).toContain('renderer on lb-3\n  stale (rejected)');
      expect(await ok('doctor')).toContain('Warning: nodes with stale readers: lb-3.');

      await putAsRoot(fixture, { '/services/web/by-hand': '127.0.0.1:83' });
      await fails('--command-timeout 1s service drain web by-hand', /no agent has applied the change to by-hand/);
      const warnings = [...agents, ...renderers].flatMap((running) => running.warnings);
      expect(warnings.filter((warning) => /permission|cannot (?:report|publish)/.test(warning))).toEqual([]);
    }));

  it('reports a lost node and its held instances, but not a restart or a clean shutdown', ({ expect }) =>
    withAuthFixture(start, async (fixture) => {
      const { ok, fails } = createAssertions(fixture, expect);
      const port = await freePort();
      const listener = createServer((socket) => socket.destroy()).listen(port, '127.0.0.1');
      const watchController = new AbortController();
      try {
        const startWeb = () => fixture.startAgent('app-1', [{ name: 'web', port }], ['--ttl', '4']);
        const [first, clean, old] = await Promise.all([
          startWeb(),
          fixture.startAgent('app-2', [{ name: 'api', port: 82 }], ['--on-stop', 'release']),
          fixture.startAgent('app-3', [{ name: 'api', port: 83 }], [], 'old:pw'),
          startRenderer(fixture, 'lb-1'),
        ]);
        await fixture.waitForOutput('service explain web', /up to date/);
        await fixture.waitForOutput(
          'node list',
          /app-1 +agent +[\d.]+ +1 +alive\napp-2 .* alive\napp-3 +- +- +1 +unknown.*\nlb-1 +renderer +[\d.]+ +- +alive/,
        );
        const events = { web: '', api: '' };
        const watches = (['web', 'api'] as const).map((name) =>
          fixture.ctl(`service watch ${name}`, {
            signal: watchController.signal,
            onStdout: (text) => (events[name] = text),
          }),
        );
        await eventually('the first lines', () => events.web.includes('unchecked') && events.api.includes('unchecked'));

        const readRecords = async () => JSON.parse(await ok('get --prefix /_roster/nodes/app-1/ -w json')).kvs;
        const before = await readRecords();
        await first.stop('SIGUSR2');
        const second = await startWeb();
        const after = await eventually('the takeover', async () => {
          const kvs = await readRecords();
          return kvs[1]?.mod_revision !== before[1].mod_revision && kvs;
        });
        expect(after).toEqual([before[0], expect.objectContaining({ key: before[1].key })]);

        await fixture.waitForOutput('get --prefix /_roster/holds/instances/api/app-2', /leases/);
        await clean.stop();
        await eventually('the removal', () => /app-2:api:82 {2}removed: deregistered/.test(events.api));
        await fails('node forget app-2', /node "app-2" not found/);
        await fails('node forget app-1', /is alive/);
        await fixture.waitForOutput('get --prefix /_roster/holds/instances/web/', /leases/);
        await fails(`service forget web app-1:web:${port}`, /still registered/);

        await second.stop('SIGUSR2');
        await fixture.waitForOutput(
          'node list',
          /app-1 .* 0 +unreachable \(had 1 instance\)[\s\S]*alive, holding 1 instance of web/,
        );
        expect(await ok('service list')).toMatch(/web +0\/1 +1 held/);
        expect(await ok('service explain web')).toContain('in use on lb-1 (held)');
        const failing = await fixture.ctl('failing web -w json');
        expect([failing.code, JSON.parse(failing.stdout)]).toMatchObject([
          1,
          [
            { kind: 'node', name: 'app-1' },
            { kind: 'hold', host: 'lb-1' },
          ],
        ]);
        expect(await ok('doctor')).toMatch(
          /Warning: unreachable nodes: app-1\..*\nWarning: services with held instances: web\./,
        );
        await eventually('the expiry', () => events.web.includes('held: expired; held by lb-1'));

        expect(await ok('service forget web')).toBe(`Forgot "app-1:web:${port}".\n`);
        await eventually('the release', () => fixture.read('lb-1/nginx.conf') === '');
        await fixture.waitForOutput('service list', /web +0\/1 +1 expired/);
        await ok('node forget app-1');
        expect((await fixture.ctl('failing')).stdout).toBe(
          'web on lb-1\n  no instances, but a template uses the service\n',
        );
        expect(old.warnings).toEqual([expect.stringContaining('cannot report this node')]);
        watchController.abort();
        expect((await Promise.all(watches)).map(({ code }) => code)).toEqual([5, 5]);
      } finally {
        watchController.abort();
        listener.close();
      }
    }));
});

it("drains a command running under exec, and lists each of the node's agents", async ({ expect }) => {
  const store = await tieredStores[0]![1]();
  const fixture = new TestDeployment(store.endpoint);
  try {
    const server = `require('node:net').createServer((socket) => socket.destroy()).listen(process.env.PORT, '127.0.0.1')`;
    const args = [
      'exec',
      '--name',
      'web',
      '--port',
      '0',
      '--hostname',
      'app',
      '--ip',
      '127.0.0.1',
      '--',
      process.execPath,
      '-e',
      server,
    ];
    const [first] = await Promise.all([fixture.startAgentWithArgs(args), fixture.startAgentWithArgs(args)]);
    const listProcesses = async () => JSON.parse((await fixture.ctl('node list -w json')).stdout)[0].processes;
    await expect
      .poll(listProcesses, { timeout: 30_000 })
      .toMatchObject(Array(2).fill({ state: 'alive', services: { web: 1 } }));
    expect(await fixture.ctl('node drain app --force')).toMatchObject({ code: 0 });
    expect((await fixture.ctl('service list')).stdout).toContain('2 draining');
    await first.stop();
    expect(await listProcesses()).toMatchObject([{ state: 'alive' }]);
  } finally {
    await fixture.close();
    await store.stop();
  }
});
