/** Include files and a template of the user's own, with the real proxies. */
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { runConfd } from '../../../confd/cli/cli.ts';
import { PROXY_NAMES, type ProxyName } from '../../../confd/proxies/proxies.ts';
import { requirePeers } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';
import { Balancer, eventually } from './balancer.ts';

/** `allHosts` adds a request header whose value comes from `global`. */
const SYNTAX = {
  nginx: {
    global: 'geo $origin { default included; }',
    allHosts: 'proxy_set_header X-Origin $origin;\nproxy_read_timeout 5m;',
    deny: 'deny all;',
    refer: 'include FILE;',
  },
  haproxy: {
    global: 'set-var proc.origin str(included)',
    allHosts: 'http-request set-header X-Origin %[var(proc.origin)]\ntimeout server 5m',
    deny: 'http-request deny',
    refer: 'http-request deny if { src -f FILE }',
  },
  caddy: {
    global: 'email admin@example.com',
    allHosts: '@all path *\nrequest_header @all X-Origin included',
    deny: '@all path *\nrespond @all 403',
    refer: 'import FILE',
  },
};

async function openBalancer(proxy: ProxyName) {
  const balancer = new Balancer(proxy);
  onTestFinished(() => balancer.close());
  await balancer.open();
  const confDir = join(balancer.directory, 'confd');
  const directory = join(confDir, 'templates/routes.d');
  await mkdir(directory, { recursive: true });
  const write = (name: string, text: string) => writeFile(join(directory, `${name}.conf`), text);
  const listen = ['--listen', `127.0.0.1:${await freePort()}`];
  const readStatus = async (): Promise<string> => {
    let output = '';
    const print = (text: string) => {
      output += text;
    };
    const code = await runConfd(['status', ...listen], AbortSignal.any([]), {
      print,
      complain: print,
      environment: {},
    });
    return `${output}exit ${code}`;
  };
  return {
    balancer,
    directory,
    write,
    readStatus,
    flags: ['--mute-certificate-alerts=*', '--confdir', confDir, ...listen],
  };
}

describe.each(PROXY_NAMES)('%s', (proxy) => {
  it('applies include files, and keeps updating routes while one is broken', async (context) => {
    requirePeers(context, proxy);
    const { balancer, directory, write, readStatus, flags } = await openBalancer(proxy);
    const { global, allHosts, deny } = SYNTAX[proxy];
    const askAll = (...hosts: string[]) => Promise.all(hosts.map((host) => balancer.ask(`${host}.localhost`)));
    await balancer.register('web/1', ['open.localhost', 'new.localhost', '*.t.localhost', '*.p.localhost']);
    await balancer.register('api/1', ['a.p.localhost/api']);
    await write('global', global);
    await write('all-hosts', allHosts);
    await write('admin.t.localhost', deny);
    await write('*.p.localhost', deny);
    await balancer.start(flags);
    expect(await askAll('open', 'x.t', 'admin.t', 'x.p', 'a.p')).toEqual(['web', 'web', 403, 403, 403]);
    for (const host of ['u@admin.t.localhost', 'open.localhost:@admin.t.localhost', 'a,admin.t.localhost'])
      expect(await balancer.ask(host), host).toBe(400);
    const { headers } = await balancer.fetch('open.localhost');
    expect(headers).toMatchObject({ 'x-origin': 'included', 'x-real-ip': '127.0.0.1' });
    await eventually(async () => (await balancer.readReport())!.routing!.unserved).toEqual([]);

    await write('admin.t.localhost', '# comment\nmisspelled directive;');
    for (const host of ['new', 'unborn']) await write(`${host}.localhost`, 'misspelled directive;');
    await eventually(async () => (await balancer.readReport())!.routing!.includeProblems).toEqual([
      expect.stringMatching(/admin\.t\.localhost\.conf: .*misspelled.*still using its last good version$/),
      expect.stringMatching(/new\.localhost\.conf: .*misspelled.*existing routes are served without it/),
      expect.stringMatching(/unborn\.localhost\.conf: .*misspelled.*new routes on its hosts answer 503$/),
    ]);
    await eventually(readStatus).toMatch(/admin\.t\.localhost\.conf: .*misspelled.*\(and 2 more.*exit 1/s);
    await balancer.register('later/1', ['later.localhost', 'unborn.localhost']);
    await balancer.register('web/2', ['new.localhost/later']);
    await balancer.start(flags, true);
    expect(await askAll('open', 'later', 'admin.t', 'new', 'unborn')).toEqual(['web', 'later', 403, 'web', 503]);
    expect(await balancer.ask('new.localhost', '/later')).toBe(503);
    await eventually(() => balancer.ctl('failing')).toMatch(
      /route "unborn.localhost".*\n.*it answers 503, because .*unborn.localhost.conf/,
    );
    const routes = await balancer.ctl('route', 'list');
    expect(routes).toMatch(/^new\.localhost\/later .* refused/m);
    expect(routes).not.toMatch(/^new\.localhost .* (refused|unserved)/m);

    const output: string[] = [];
    const io = { environment: { PATH: process.env.PATH }, print: (text: string) => output.push(text) };
    expect(await runConfd(['--proxy', proxy, '--check-config', ...flags], new AbortController().signal, io)).toBe(1);
    if (proxy !== 'caddy') expect(output[0]).toContain('admin.t.localhost.conf:2');

    await rm(directory, { recursive: true });
    await mkdir(directory);
    await eventually(() => askAll('admin.t', 'new', 'a.p')).toEqual(['web', 'web', 'web']);
    await eventually(() => balancer.ctl('failing')).toBe('No failing services reported.\n');
    await eventually(readStatus).toContain('exit 0');
  });

  it('blocks only the host whose include file refers to a file that has disappeared', async (context) => {
    requirePeers(context, proxy);
    const { balancer, write, readStatus, flags } = await openBalancer(proxy);
    const askAll = (...hosts: string[]) => Promise.all(hosts.map((host) => balancer.ask(`${host}.localhost`)));
    const [first, second] = ['a', 'b'].map((name) => join(balancer.directory, name)) as [string, string];
    for (const [name, file] of Object.entries({ a: first, b: second })) {
      await writeFile(file, '# nothing\n');
      await write(`${name}.localhost`, SYNTAX[proxy].refer.replace('FILE', file));
    }
    await balancer.register('web/1', ['a.localhost', 'b.localhost']);
    await balancer.start(flags);
    await rm(first);
    await balancer.register('new/1', ['new.localhost']);
    await eventually(() => askAll('a', 'b', 'new')).toEqual([503, 'web', 'new']);
    await balancer.stopRenderer();
    await rm(second);

    // Without the store, the saved routes are all that there is.
    await balancer.stopStore();
    balancer.log = '';
    balancer.launch(flags);
    await eventually(readStatus).toMatch(/the store is unreachable.*exit 1/s);
    if (proxy === 'caddy')
      await eventually(() => balancer.log).toMatch(/without routes.*serving initial configuration/s);
    else await eventually(readStatus).toContain('is not running (exit status 1)');
    await writeFile(second, '# nothing\n');
    if (proxy === 'caddy') {
      await balancer.stopRenderer();
      balancer.launch(flags);
    }
    await eventually(() => askAll('b', 'new')).toEqual(['web', 'new']);
    await eventually(readStatus).toMatch(/^(?!.*is not running).*the store is unreachable/s);

    await balancer.stopRenderer();
    await Promise.all([rm(second), balancer.startStore()]);
    await balancer.start(flags, true);
    await eventually(() => askAll('a', 'b', 'new')).toEqual([503, 503, 'new']);
  });
});

it('rejects an edit that breaks a combination in use, also after a restart', async (context) => {
  requirePeers(context, 'nginx');
  const { balancer, write, flags } = await openBalancer('nginx');
  await balancer.writeInclude('snippets/cached', 'expires 1h;');
  await balancer.writeInclude('snippets/other', '# nothing');
  await balancer.register('web/1', ['a.localhost:use=cached:use=other']);
  await balancer.start(flags);
  await write('snippets/other', 'expires 2h;');
  const problem = expect.stringMatching(/other\.conf: it would break a route: .*still using its last good version$/);
  await eventually(async () => (await balancer.readReport())!.routing!.includeProblems).toEqual([problem]);
  expect(await balancer.ask('a.localhost')).toBe('web');
  await balancer.start(flags, true);
  expect(await balancer.ask('a.localhost')).toBe('web');
});

it("keeps nginx's retries, error pages and authentication subrequests apart", async (context) => {
  requirePeers(context, 'nginx');
  const { balancer, write, flags } = await openBalancer('nginx');
  const hosts = [
    'allowed.localhost',
    'denied.localhost',
    'unreachable.localhost',
    'routed.localhost',
    'pages.localhost',
  ];
  await balancer.register('root/1', hosts);
  await balancer.register('api/1', [`${hosts[0]}/api:strip`]);
  await balancer.register('dead/1', [`${hosts[0]}/dead`], { port: 1 });
  const authenticate = (handler: string) => `auth_request /auth;\nlocation = /auth { internal; ${handler}; }\n`;
  const page = (status: number) => `error_page ${status} = @page;\nlocation @page { return 200 '{"service":"page"}'; }`;
  await write(hosts[0]!, authenticate('return 204') + page(502));
  await write(hosts[1]!, authenticate('return 401 denied') + page(401));
  await write(hosts[2]!, authenticate('proxy_pass http://127.0.0.1:1'));
  await write(hosts[3]!, 'auth_request /auth;');
  const pages = 'error_page 403 503 /missing; error_page 410 /gone; location = /gone { return 200 gone; }';
  await write(
    hosts[4]!,
    `if ($uri ~ ^/503) { return 503; } if ($uri ~ ^/403) { return 403; } if ($uri ~ ^/410) { return 410; } ${pages} rewrite ^/old /new last;`,
  );
  await balancer.start(flags);
  expect(await Promise.all(['/403', '/410', '/503'].map((url) => balancer.ask(hosts[4]!, url)))).toEqual([
    404, 410, 502,
  ]);
  expect(await balancer.fetch(hosts[4]!, '/old')).toMatchObject({ service: 'root', url: '/new' });
  expect(await balancer.fetch(hosts[0]!, '/api/x')).toMatchObject({ service: 'api', url: '/x' });
  expect(await balancer.ask(hosts[0]!, '/dead')).toBe('page');
  for (const method of ['GET', 'POST']) {
    expect(await balancer.ask(hosts[1]!, '/', { method })).toBe('page');
    for (const host of [hosts[2]!, hosts[3]!]) expect(await balancer.ask(host, '/', { method })).toBe(500);
  }
});

it("prefers nginx's hand-written sites, whatever the hash sizes and host names", async (context) => {
  requirePeers(context, 'nginx');
  const { balancer, write, flags } = await openBalancer('nginx');
  const long = `${`${'a'.repeat(63)}.`.repeat(3)}localhost`;
  const routed = [
    'own.test',
    'a.wild.test',
    'pattern1.test',
    long,
    ...Array.from({ length: 59 }, (_, at) => `h${at}.test`),
  ];
  await balancer.register('web/1', [...routed, '*.one.test']);
  const site = (listen: string, names: string) =>
    `server { listen ${listen}; server_name ${names}; return 200 '{"service":"own"}'; }\n`;
  const sizes = ['server_names', 'map']
    .map((name) => `${name}_hash_bucket_size 32; ${name}_hash_max_size 8;\n`)
    .join('');
  await write('global', sizes + site(`${balancer.httpPort}`, 'own.test *.wild.test ~^pattern[0-9]'));
  await balancer.start(flags);
  const hosts = ['own.test', 'a.wild.test', 'pattern1.test', 'a.b.one.test', long, 'h58.test', 'a.one.test'];
  expect(await Promise.all(hosts.map((host) => balancer.ask(host)))).toEqual([
    ...Array(4).fill('own'),
    ...Array(3).fill('web'),
  ]);
});
