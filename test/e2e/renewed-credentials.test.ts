/** Long-running clients reconnect after the CA, their certificates and their password have all been replaced. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { connect, readPasswordFile, readTlsFiles } from '../../client/index.ts';
import { rosterctl } from '../ctl/run-ctl.ts';
import { pem } from '../server/member/peer/certificates.ts';
import { findPeer } from '../support/peers.ts';
import { freePort } from '../support/ports.ts';
import { rosterctlMain, rosterMain } from '../support/roster.ts';

const redisServer = findPeer('redis-server');

let directory: string;
let children: ChildProcess[];
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'roster-renewal-'));
  children = [];
  for (const name of ['services', 'conf.d', 'templates']) mkdirSync(path(name));
  write('conf.d/out.toml', `[template]\nsrc = "out.tmpl"\ndest = "${path('out')}"\nkeys = ["/services"]\n`);
  write('templates/out.tmpl', '{{range lsdir "/services"}}{{.}} {{end}}');
  writeCredentials(pem.ca, pem.member, 'old');
  addService('before');
});
afterEach(async () => {
  await Promise.all(children.map(kill));
  rmSync(directory, { recursive: true, force: true });
});

const path = (name: string) => join(directory, name);
const write = (name: string, text: string) => writeFileSync(path(name), text);
const readRendered = () => (existsSync(path('out')) ? readFileSync(path('out'), 'utf8') : '');
const addService = (name: string) => write(`services/${name}.toml`, `[[service]]\nname = "${name}"\nport = 80\n`);

function writeCredentials(ca: string, pair: { cert: string; key: string }, password: string): void {
  for (const [name, text] of Object.entries({ ca, ...pair, password })) write(name, `${text}\n`);
}

function start(program: string, command: string, env: object = {}) {
  const child = spawn(program, command.split(' '), { cwd: directory, env: { ...process.env, ...env } });
  children.push(child);
  const output = { child, text: '' };
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output.text += chunk));
  return output;
}

async function kill(child: ChildProcess): Promise<void> {
  if (child.exitCode === null && child.signalCode === null && child.kill('SIGKILL')) await once(child, 'exit');
}

const spawnRoster = (command: string, env?: object) => start(process.execPath, `${rosterMain} ${command}`, env);
const CREDENTIAL_FLAGS = '--cacert ca --cert cert --key key --password-file password';
const AGENT_COMMAND = `registrator --no-docker --files services --hostname h --ip 127.0.0.1 --allow-loopback ${CREDENTIAL_FLAGS}`;
const RENDERER_COMMAND =
  'confd --watch --confdir . --client-ca-keys ca --client-cert cert --client-key key --password-file password';

it('the agent, the renderer, rosterctl and the library reconnect to the store', async () => {
  const url = `https://127.0.0.1:${await freePort()}`;
  const serve = `serve --data-dir data --bcrypt-cost 4 --listen-client-urls ${url} --advertise-client-urls ${url} --listen-peer-urls http://127.0.0.1:0 --cert-file cert --key-file key --trusted-ca-file ca`;
  const member = spawnRoster(serve, { ETCD_ROOT_PASSWORD: 'old' });
  const tls = readTlsFiles({ ca: path('ca'), cert: path('cert'), key: path('key') });
  const client = connect({ url, user: 'root', password: readPasswordFile(path('password')), tls });
  try {
    spawnRoster(`${AGENT_COMMAND} --endpoints ${url} --user root`);
    spawnRoster(`${RENDERER_COMMAND} --node ${url} --username root`);
    await expect.poll(readRendered).toBe('before ');
    const watch = start(
      process.execPath,
      `${rosterctlMain} --endpoints ${url} --user root ${CREDENTIAL_FLAGS} watch --prefix / --rev 1`,
    );
    await expect.poll(() => watch.text).toContain('/services/before/');
    await client.put('/library', 'before');

    const authFlags = ['--cacert', path('ca'), '--cert', path('cert'), '--key', path('key'), '--user', 'root:old'];
    const passwd = ['--endpoints', url, ...authFlags, 'user', 'passwd', 'root', '--interactive=false'];
    expect(await rosterctl(passwd, { stdin: 'new\n' })).toMatchObject({ code: 0 });
    await expect.poll(() => watch.text).toContain('authentication failed');
    await kill(member.child);
    writeCredentials(pem.other.cert, pem.other, 'new');
    spawnRoster(serve);

    addService('after');
    await expect.poll(readRendered).toBe('after before ');
    await expect.poll(() => watch.text).toContain('/services/after/');
    await expect.poll(() => client.get('/library')).toBe('before');
  } finally {
    client.close();
  }
});

it.skipIf(redisServer === undefined)('the agent and the renderer reconnect to Redis', async () => {
  const port = await freePort();
  const serve = (password: string) =>
    start(
      redisServer!,
      `--bind 127.0.0.1 --port 0 --tls-port ${port} --tls-cert-file cert --tls-key-file key --tls-ca-cert-file ca --requirepass ${password}`,
    );
  const redis = serve('old');
  spawnRoster(`${AGENT_COMMAND} --endpoints rediss://127.0.0.1:${port} --user default`);
  spawnRoster(`${RENDERER_COMMAND} --backend redis --node rediss://127.0.0.1:${port}`);
  await expect.poll(readRendered).toBe('before ');

  await kill(redis.child);
  writeCredentials(pem.other.cert, pem.other, 'new');
  serve('new');
  addService('after');
  await expect.poll(readRendered).toBe('after before ');
});

it('the gRPC proxy trusts a new CA', async () => {
  const [url, proxy] = [`https://127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`];
  const serve = `serve --data-dir data --listen-client-urls ${url} --advertise-client-urls ${url} --listen-peer-urls http://127.0.0.1:0 --cert-file cert --key-file key`;
  const member = spawnRoster(serve);
  spawnRoster(`grpc-proxy start --endpoints ${url} --listen-addr ${proxy} --cacert ca`);
  const put = async () => (await rosterctl(['--endpoints', proxy, 'put', 'a', '1'])).code;
  await expect.poll(put).toBe(0);

  await kill(member.child);
  writeCredentials(pem.other.cert, pem.other, 'new');
  spawnRoster(serve);
  await expect.poll(put).toBe(0);
});
