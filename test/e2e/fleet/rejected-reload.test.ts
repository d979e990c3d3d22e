/** rosterctl reports a change as live only if the proxy is known to have applied it. */
import { afterEach, beforeEach, expect, it } from 'vitest';
import { ask, Proxies } from '../../confd/reload/proxies.ts';
import { requirePeers } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';
import { type RunningRoster, startRoster } from '../../support/roster.ts';
import { Site } from './site.ts';

const proxies = new Proxies();
let store: RunningRoster;
let site: Site;

function define(template: string, reload: string): void {
  site.write('lb/templates/web.tmpl', template);
  site.write('lb/conf.d/web.toml', `[template]\nsrc = "web.tmpl"\ndest = "${site.folder}/web.conf"\n${reload}`);
}

const json = async (line: string): Promise<unknown> => JSON.parse((await site.ctl(`${line} -w json`)).stdout);

beforeEach(async () => {
  store = await startRoster();
  site = new Site(store.endpoint);
  await Promise.all(['a', 'b'].map((node, at) => site.agent(node, [{ name: 'web', id: node, port: 81 + at }])));
});
afterEach(async () => {
  await site.close();
  await store.stop();
});

it('a reload that nginx rejects appears in `failing`, and --wait fails until nginx accepts it', async (context) => {
  const { nginx } = requirePeers(context, 'nginx');
  const [port, occupied, { folder }] = [await freePort(), await proxies.occupyPort(), site];
  site.write('web.conf', `events {} http { access_log off; server { listen 127.0.0.1:${port}; return 200 old; } }`);
  const main = 'daemon off; pid nginx.pid; error_log error.log;';
  proxies.start([nginx, '-p', folder, '-e', 'error.log', '-g', main, '-c', 'web.conf']);
  await expect.poll(() => ask(port)).toBe('old');
  define(
    `events {} http { access_log off; server { listen 127.0.0.1:${port}; listen 127.0.0.1:${occupied.port};
      return 200 "{{range service "web"}}{{.Node}}{{end}}"; } }`,
    `reload_pid_file = "${folder}/nginx.pid"\nconfirm_reload = "nginx"`,
  );
  await site.renderer('lb');
  await site.until('failing', /nginx rejected the reload: \[emerg\] bind\(\) .*Address already in use/);
  expect(await site.ctl('service drain web --node a --wait --timeout 1s')).toMatchObject({ code: 1, stdout: '' });
  expect(await site.ctl('service wait web --rendered --timeout 1s')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('nginx rejected the reload'),
  });

  occupied.release();
  expect(await site.ctl('service drain web --node a --wait')).toMatchObject({
    code: 0,
    stdout: 'Draining a. Removed from web.conf on lb.\n',
  });
  expect(await ask(port)).toBe('b');
  expect(await json('service wait web --rendered')).toMatchObject({ files: [{ reloadConfirmed: true }] });
});

it('a reload without confirmation succeeds, but is not reported as live', async () => {
  define('{{range service "web"}}{{.Node}}{{end}}', 'reload_cmd = "true"');
  await site.renderer('lb');
  await site.until('service explain web', /web.conf on lb: written; reload sent, not confirmed/);
  expect(await site.ctl('service drain web --node a --wait')).toMatchObject({
    code: 0,
    stdout: 'Draining a. Reload sent, not confirmed: web.conf on lb.\n',
  });
  expect(await site.ctl('service wait web --rendered')).toMatchObject({
    code: 0,
    stdout: 'web has 1 healthy instance. Reload sent, not confirmed: web.conf on lb.\n',
  });
  expect(await json('service explain web')).toMatchObject({ files: [{ state: 'applied', reloadConfirmed: false }] });
  expect(await json('service drain web --node a --wait')).toMatchObject({ files: [{ reloadConfirmed: false }] });
  expect(await site.ctl('failing')).toMatchObject({ code: 0 });
});
