/** Two php-fpm instances behind nginx finish every request through rollouts, also while one of them is drained. */
import { expect, it, type TestContext } from 'vitest';
import { requirePeers } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';
import { rosterMain } from '../../support/roster.ts';
import { TIER } from '../../support/tier.ts';
import { CONCURRENT_TEST_OPTIONS, Fleet, PREFIX, waitUntil } from './fleet.ts';

const REQUEST_INTERVAL_MS = 125;
/**
 * A stopping php-fpm keeps its port open but accepts nothing, so nginx must have removed the instance by then. This
 * leaves the renderer enough time on an overloaded machine.
 */
const DRAIN = '5s';

/**
 * A POST takes 0.5 s, which the drain alone would cover. The first POST to each instance therefore also waits until
 * php-fpm logs a stop signal, except in the last release.
 */
const SCRIPT = `<?php
[$home, $pool] = [getcwd() . '/' . getenv('NAME'), getenv('POOL')];
if ($_SERVER['REQUEST_METHOD'] === 'GET') exit($pool);
$countStops = fn() => preg_match_all('/Finishing|Terminating/', file_get_contents("$home/log"));
if ($pool !== '30' && @mkdir("$home/$pool")) {
  $stops = $countStops();
  file_put_contents('events', getenv('NAME') . " holds $pool\\n", FILE_APPEND);
  while ($countStops() === $stops) usleep(100000);
}
// A signal ends a sleep early.
for ($end = microtime(true) + 0.5; microtime(true) < $end; ) usleep(100000);
echo file_get_contents('php://input');
`;

async function addInstance(fleet: Fleet, name: string, phpFpm: string): Promise<void> {
  const [port, home] = [await freePort(), `${fleet.directory}/${name}`];
  const settings = [
    '[global]',
    `error_log = ${home}/log`,
    // With the default of 0, php-fpm terminates its workers right after SIGQUIT.
    'process_control_timeout = 25s',
    '[www]',
    `listen = 127.0.0.1:${port}`,
    'pm = static',
    'pm.max_children = 8',
    // By default, workers do not get the configuration's environment variables.
    'clear_env = no',
    `env[NAME] = ${name}`,
  ];
  fleet.write(`${name}/php-fpm.conf`, `${settings.join('\n')}\n`);
  const args = [
    `registrator exec --endpoints ${fleet.endpoint} --name web --id ${name} --hostname ${name} --ip 127.0.0.1`,
    `--port ${port} --config ${PREFIX} --min-healthy 1s --stop-signal SIGQUIT --drain ${DRAIN}`,
    `-- ${phpFpm} --nodaemonize --allow-to-run-as-root -n --fpm-config ${home}/php-fpm.conf`,
  ].flatMap((line) => line.split(' '));
  fleet.instances.push({ name, port, process: fleet.spawn(process.execPath, [rosterMain, ...args]) });
}

/** Resolves with nginx's URL once it responds. */
async function startProxy(fleet: Fleet, nginx: string, context: TestContext): Promise<string> {
  const [port, home] = [await freePort(), `${fleet.directory}/proxy`];
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${home};`);
  fleet.write(
    'proxy/templates/nginx.tmpl',
    `daemon off; pid ${home}/pid; error_log stderr;
    events {}
    http {
      access_log off; ${paths.join(' ')}
      upstream web {
        server 127.0.0.1:1 down;
        {{range service "web"}}server {{.Endpoint}};{{end}}
      }
      server {
        listen 127.0.0.1:${port};
        location / {
          fastcgi_pass web;
          fastcgi_read_timeout 1h;
          fastcgi_param SCRIPT_FILENAME ${fleet.directory}/index.php;
          fastcgi_param REQUEST_METHOD $request_method;
          fastcgi_param CONTENT_LENGTH $content_length;
        }
      }
    }`,
  );
  fleet.write(
    'proxy/conf.d/nginx.toml',
    `[template]
    src = "nginx.tmpl"
    dest = "${home}/nginx.conf"
    exec_cmd = "${nginx} -e stderr -c ${home}/nginx.conf"
    reload_signal = "HUP"`,
  );
  const args = ['confd', '--watch', '--node', fleet.endpoint, '--confdir', home];
  const renderer = fleet.spawn(process.execPath, [rosterMain, ...args]);
  context.onTestFailed(() => console.log(`proxy:\n${renderer.stderr}`));
  const url = `http://127.0.0.1:${port}/`;
  await waitUntil(async () => expect(await send(url)).toBe('200 10'));
  return url;
}

/** Sends a request on a new connection, because a reload of nginx closes idle ones. */
const send = (url: string, init: RequestInit = {}): Promise<string> =>
  fetch(url, { ...init, headers: { connection: 'close' } })
    .then(async (response) => `${response.status} ${await response.text()}`)
    .catch((error) => `${error.cause}`);

it('fails no request, and keeps the last serving instance running', CONCURRENT_TEST_OPTIONS, async (context) => {
  const peers = requirePeers(context, 'php-fpm', 'nginx');
  const fleet = await Fleet.start(context);
  const countStarts = (): number[] =>
    fleet.instances.map(({ name }) => fleet.read(`${name}/log`).split('ready to handle connections').length - 1);
  const waitUntilHolding = (pool: string) =>
    waitUntil(() => expect(fleet.listInstancesByEvent(`holds ${pool}`)).toHaveLength(2));
  fleet.write('index.php', SCRIPT);
  await fleet.publishOk('10');
  for (const name of ['web-1', 'web-2']) await addInstance(fleet, name, peers['php-fpm']);
  const url = await startProxy(fleet, peers.nginx, context);
  await fleet.waitUntilSettled();
  await fleet.waitForReports();

  const requests: Promise<string>[] = [];
  const timer = setInterval(() => requests.push(send(url, { method: 'POST', body: 'ok' })), REQUEST_INTERVAL_MS);
  context.onTestFinished(() => clearInterval(timer));
  await waitUntilHolding('10');
  expect(await fleet.publish('20', '--wait')).toMatchObject({ code: 0 });
  await waitUntilHolding('20');
  expect(countStarts()).toEqual([2, 2]);

  await fleet.ctlOk('service drain web web-1');
  const publishing = fleet.publish('30', '--wait');
  await fleet.waitForStatus('Rollout of web: blocked after 1 of 2 instances.', 'web-1 (drained)');
  expect(countStarts()).toEqual([3, 2]);
  expect(await send(url)).toBe('200 20');

  await fleet.ctlOk('service resume web web-1');
  expect(await publishing).toMatchObject({ code: 0, stdout: expect.stringContaining('2 of 2 instances updated') });
  expect(countStarts()).toEqual([3, 3]);
  expect(await send(url)).toBe('200 30');

  clearInterval(timer);
  const failures = (await Promise.all(requests)).filter((outcome) => outcome !== '200 ok');
  if (TIER === 'soak') console.log(`php-fpm: ${failures.length} of ${requests.length} requests failed`);
  expect(failures).toEqual([]);
});
