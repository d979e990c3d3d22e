/** rosterctl reports a change as live only if the proxy is known to have applied it. */
import { afterEach, beforeEach, expect, it } from 'vitest';
import { fetchBody, Proxies } from '../../confd/reload/proxies.ts';
import { type EmbeddedStore, startEmbedded } from '../../support/embedded.ts';
import { requirePeers } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';
import { TestDeployment } from './deployment.ts';

const proxies = new Proxies();
let store: EmbeddedStore;
let deployment: TestDeployment;

function writeResource(template: string, reload: string): void {
  deployment.write('lb/templates/web.tmpl', template);
  deployment.write(
    'lb/conf.d/web.toml',
    `[template]\nsrc = "web.tmpl"\ndest = "${deployment.directory}/web.conf"\n${reload}`,
  );
}

const runJson = async (line: string): Promise<unknown> => JSON.parse((await deployment.ctl(`${line} -w json`)).stdout);

beforeEach(async () => {
  store = await startEmbedded();
  deployment = new TestDeployment(store.endpoint);
  await Promise.all(
    ['a', 'b'].map((node, at) => deployment.startAgent(node, [{ name: 'web', id: node, port: 81 + at }])),
  );
});
afterEach(async () => {
  await deployment.close();
  await store.stop();
});

it('a reload that nginx rejects appears in `failing`, and --wait fails until nginx accepts it', async (context) => {
  const { nginx } = requirePeers(context, 'nginx');
  const [port, occupied, { directory }] = [await freePort(), await proxies.occupyPort(), deployment];
  deployment.write(
    'web.conf',
    `events {} http { access_log off; server { listen 127.0.0.1:${port}; return 200 old; } }`,
  );
  const main = 'daemon off; pid nginx.pid; error_log error.log;';
  proxies.start([nginx, '-p', directory, '-e', 'error.log', '-g', main, '-c', 'web.conf']);
  await expect.poll(() => fetchBody(port)).toBe('old');
  writeResource(
    `events {} http { access_log off; server { listen 127.0.0.1:${port}; listen 127.0.0.1:${occupied.port};
      return 200 "{{range service "web"}}{{.Node}}{{end}}"; } }`,
    `reload_pid_file = "${directory}/nginx.pid"\nconfirm_reload = "nginx"`,
  );
  await deployment.startRenderer('lb');
  await deployment.waitForOutput('failing', /nginx rejected the reload: \[emerg\] bind\(\) .*Address already in use/);
  expect(await deployment.ctl('service drain web --node a --wait --timeout 1s')).toMatchObject({ code: 1, stdout: '' });
  expect(await deployment.ctl('service wait web --rendered --timeout 1s')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('nginx rejected the reload'),
  });

  occupied.release();
  expect(await deployment.ctl('service drain web --node a --wait')).toMatchObject({
    code: 0,
    stdout: 'Draining a. Removed from web.conf on lb.\n',
  });
  expect(await fetchBody(port)).toBe('b');
  expect(await runJson('service wait web --rendered')).toMatchObject({ files: [{ reloadConfirmed: true }] });
});

it('a reload without confirmation succeeds, but is not reported as live', async () => {
  writeResource('{{range service "web"}}{{.Node}}{{end}}', 'reload_cmd = "true"');
  await deployment.startRenderer('lb');
  await deployment.waitForOutput('service explain web', /web.conf on lb: written; reload sent, not confirmed/);
  expect(await deployment.ctl('service drain web --node a --wait')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('reload sent, not confirmed: web.conf on lb'),
  });
  expect(await deployment.ctl('service drain web --node a --wait --allow-unconfirmed')).toMatchObject({
    code: 0,
    stdout: 'Draining a. Reload sent, not confirmed: web.conf on lb.\n',
  });
  expect(await deployment.ctl('service wait web --rendered')).toMatchObject({
    code: 0,
    stdout: 'web has 1 unchecked instance. Reload sent, not confirmed: web.conf on lb.\n',
  });
  expect(await runJson('service explain web')).toMatchObject({ files: [{ state: 'applied', reloadConfirmed: false }] });
  expect(await runJson('service drain web --node a --wait --allow-unconfirmed')).toMatchObject({
    files: [{ reloadConfirmed: false }],
  });
  expect(await deployment.ctl('failing')).toMatchObject({ code: 0 });
});
