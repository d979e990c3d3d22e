/** The recipe in examples/certbot, with the real Certbot. test/packaging/https-proxies.test.ts starts the unit itself. */
import { execFile, spawn } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { requirePeers } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';
import { rosterctlMain, rosterMain } from '../../support/roster.ts';
import { CTL_TIMEOUT_FLAGS } from '../../support/timeouts.ts';
import { selectBuilds } from './builds.ts';
import { HttpsRig, handshake, readStates, until } from './https-rig.ts';

const HOST = 'shop.example.com';

function startProcess(program: string, args: readonly string[]): void {
  const child = spawn(program, args, { stdio: 'ignore' });
  onTestFinished(async () => {
    if (child.kill()) await once(child, 'exit');
  });
}

/** Runs the example's web server and an agent for its definition, on a free port. */
async function serveWebroot(directory: string, endpoint: string): Promise<string> {
  const [webroot, services, port] = [join(directory, 'webroot'), join(directory, 'services.d'), await freePort()];
  const readExample = async (name: string) =>
    (await readFile(`examples/certbot/${name}`, 'utf8'))
      .replaceAll('8402', `${port}`)
      .replaceAll('/var/www/certbot', webroot);
  await Promise.all([mkdir(webroot), mkdir(services)]);
  await writeFile(join(services, 'certbot.toml'), await readExample('certbot.toml'));
  const [program, ...args] = /^ExecStart=(.*)/m.exec(await readExample('certbot-webroot.service'))![1]!.split(' ');
  startProcess(program!, args);
  const flags = ['--no-docker', `--files=${services}`, '--ip=127.0.0.1', `--endpoints=${endpoint}`];
  startProcess(process.execPath, [rosterMain, 'registrator', ...flags]);
  return webroot;
}

it.for(selectBuilds(['haproxy']))(
  'Certbot obtains and renews a certificate behind two of %s',
  async ([, build], context) => {
    if (build.program === undefined) context.skip();
    const peers = requirePeers(context, 'certbot', 'pebble');
    const rig = new HttpsRig(build);
    onTestFinished(() => rig.close());
    await rig.open(peers.pebble);
    const [{ directory, store }] = rig.balancers;
    const webroot = await serveWebroot(directory, store.endpoint);
    await rig.balancers[0].register('shop/1', [HOST]);
    await rig.start(['--https-redirect']);
    for (const each of rig.balancers)
      await until(async () => expect(await each.ask(HOST, '/.well-known/acme-challenge/none')).toBe(404));

    // Like Certbot's timer, this provides no settings for rosterctl.
    const env = { PATH: process.env.PATH, REQUESTS_CA_BUNDLE: rig.pebble.caFile };
    const common = ['config', 'work', 'logs'].map((name) => `--${name}-dir=${join(directory, 'certbot', name)}`);
    async function runCertbot(...args: string[]): Promise<string> {
      await promisify(execFile)(peers.certbot, [...args, ...common, `--server=${rig.pebble.directory}`, '-n'], { env });
      const { serialNumber } = new X509Certificate(
        await readFile(join(directory, 'certbot/config/live', HOST, 'cert.pem')),
      );
      for (const each of rig.balancers) {
        await until(async () => {
          expect((await handshake(each, HOST, rig.pebble.root)).serialNumber).toBe(serialNumber);
          expect((await readStates(each))[HOST]).toBe('valid imported');
        });
        expect(await each.ask(HOST, '/', { ca: rig.pebble.root })).toBe('shop');
        expect(await each.ask(HOST)).toBe(308);
      }
      return serialNumber;
    }

    const hook = `${process.execPath} ${rosterctlMain} ${CTL_TIMEOUT_FLAGS.join(' ')} certificate import --endpoints ${store.endpoint} --secret-key-file ${rig.keyFile}`;
    const account = ['--agree-tos', '--email=ops@example.com', '--no-eff-email'];
    const first = await runCertbot(
      'certonly',
      '--webroot',
      '-w',
      webroot,
      '-d',
      HOST,
      '--deploy-hook',
      hook,
      ...account,
    );
    [, rig.target] = rig.balancers;
    expect(await runCertbot('renew', '--force-renewal', '--no-random-sleep-on-renew')).not.toBe(first);
  },
);
