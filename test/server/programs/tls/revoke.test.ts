import { once } from 'node:events';
import { cpSync, readFileSync, rmSync } from 'node:fs';
import { connect, type TLSSocket } from 'node:tls';
import { expect, it, onTestFinished } from 'vitest';
import { type Flags, startNode } from '../../../../server/programs/embedded/embedded.ts';
import { rosterctl } from '../../../ctl/run-ctl.ts';
import { freePort } from '../../../support/ports.ts';
import { createPki } from '../setup/directory.ts';

/** Starts a member that authenticates by certificate on a client, an HTTP-only and a metrics listener. */
async function startSecureMember(extraFlags: Flags = {}) {
  const { tls, path } = await createPki('127.0.0.1');
  const ports = [await freePort(), await freePort(), await freePort()];
  const [url, httpUrl, metricsUrl] = ports.map((port) => `https://127.0.0.1:${port}`) as [string, string, string];
  const flags = {
    'listen-client-urls': url,
    'advertise-client-urls': url,
    'listen-client-http-urls': httpUrl,
    'listen-metrics-urls': metricsUrl,
    'cert-file': path('a/cert.pem'),
    'key-file': path('a/key.pem'),
    'trusted-ca-file': path('ca.pem'),
    'client-cert-auth': true,
    ...extraFlags,
  };
  const start = () => startNode({ dataDir: path('data'), port: ports[0]!, flags });
  let node = await start();
  onTestFinished(() => node.stop());
  const readPem = (bundle: string, name: string) => readFileSync(path(`${bundle}/${name}.pem`));
  const dial = (bundle: string, port = ports[1]!, session?: Buffer): TLSSocket => {
    const pem = { ca: readPem(bundle, 'ca'), cert: readPem(bundle, 'cert'), key: readPem(bundle, 'key') };
    const socket = connect({ host: '127.0.0.1', port, ...pem, ...(session && { session }) }).on('error', () => {});
    onTestFinished(() => void socket.destroy());
    return socket;
  };
  const ctl = (bundle: string, line: string, env = {}) => {
    const files = [
      '--cacert',
      path('ca.pem'),
      '--cert',
      path(`${bundle}/cert.pem`),
      '--key',
      path(`${bundle}/key.pem`),
    ];
    return rosterctl([...(line.startsWith('login') ? [] : ['--endpoints', url]), ...files, ...line.split(' ')], {
      env,
    });
  };
  for (const line of ['user add root --no-password', 'user grant-role root root', 'auth enable'])
    expect(await ctl('root', line)).toMatchObject({ code: 0 });
  return {
    tls,
    path,
    ports,
    url,
    dial,
    ctl,
    revoke: (line: string) => tls(`revoke ${line} --endpoints ${url}`),
    copy: (from: string, to: string) => cpSync(path(from), path(to), { recursive: true }),
    async restart() {
      await node.stop();
      node = await start();
    },
  };
}

const waitForClose = (socket: TLSSocket) => new Promise((resolve) => socket.once('close', resolve));

/** Sends a request, which every listener responds to in some way, and leaves the connection open. */
function isServed(socket: TLSSocket): Promise<boolean> {
  socket.write('GET /health HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n');
  return new Promise((resolve) => socket.once('data', () => resolve(true)).once('close', () => resolve(false)));
}

it('rejects all earlier certificates of a name, on every listener and after a restart, but no later one', async () => {
  const { tls, path, ports, dial, ctl, revoke, copy, restart } = await startSecureMember();
  await ctl('root', 'user add app --no-password');
  await tls('client app other');
  copy('app', 'overwritten');
  await tls('client app');
  copy('app', 'deleted');
  rmSync(path('app'), { recursive: true });
  const open = ports.map((port) => dial('deleted', port));
  const sessions = once(open[1]!, 'session') as Promise<[Buffer]>;
  await Promise.all(open.map((socket) => once(socket.resume(), 'secureConnect')));
  const bystander = dial('other');
  expect([await isServed(open[1]!), await isServed(bystander)]).toEqual([true, true]);
  const closed = Promise.all(open.map(waitForClose));

  expect(await revoke('app')).toMatch(
    /^revoked every certificate issued to app before .*\n.*has no certificate for app/,
  );
  await tls('client app');
  await closed;
  expect(await isServed(bystander)).toBe(true);
  expect(await isServed(dial('deleted', ports[1], (await sessions)[0]))).toBe(false);
  const check = async () => {
    for (const port of ports.slice(1)) {
      const served = await Promise.all(['overwritten', 'deleted', 'app'].map((name) => isServed(dial(name, port))));
      expect(served).toEqual([false, false, true]);
    }
  };
  await check();
  await restart();
  await check();
});

it("revokes root's certificate only once it has been replaced", async () => {
  const { tls, ctl, revoke, copy } = await startSecureMember({ 'client-cert-optional': true });
  await expect(revoke('root')).rejects.toThrow('run roster tls client root, then');
  copy('root', 'lost');
  await tls('client root');
  expect(await revoke('root --keep-current')).toContain('stays valid');
  expect(await ctl('root', 'put a 1')).toMatchObject({ code: 0 });
  expect((await ctl('lost', 'put a 1 --dial-timeout 300ms')).code).not.toBe(0);
});

it('revokes nothing if a name is unknown, but accepts a user whose certificate files are gone', async () => {
  const { tls, ctl, revoke } = await startSecureMember();
  await tls('client app');
  await ctl('root', 'user add app --no-password');
  await expect(revoke('app alcie')).rejects.toThrow(/^nothing was revoked, because .* has no certificate for alcie/);
  expect(await ctl('app', 'member list')).toMatchObject({ code: 0 });
  await ctl('root', 'user add alice --no-password');
  expect(await revoke('alice')).toContain('revoked every certificate issued to alice');
});

it('rejects a member, a user without the root role, and the directory of another cluster', async () => {
  const { tls, path, url, ctl, revoke } = await startSecureMember();
  await expect(revoke('a')).rejects.toThrow('a is a member');
  await expect(revoke('default')).rejects.toThrow('default is a member');
  await expect(revoke('nobody --keep-current')).rejects.toThrow('has no certificate for nobody to keep');
  await tls('client app');
  await ctl('root', 'user add app --no-password');
  const as = (name: string) => `--cert ${path(`${name}/cert.pem`)} --key ${path(`${name}/key.pem`)}`;
  await expect(revoke(`root --keep-current ${as('app')}`)).rejects.toThrow('requires the root role');
  const foreign = await createPki();
  await expect(foreign.tls(`revoke app --endpoints ${url} --cacert ${path('ca.pem')} ${as('root')}`)).rejects.toThrow(
    'the cluster does not accept client certificates from',
  );
});

it('lets a context keep working with a certificate that was replaced in place', async () => {
  const { tls, path, url, ctl, revoke } = await startSecureMember();
  const env = { XDG_CONFIG_HOME: path('config') };
  expect((await ctl('root', `login ${url}`, env)).stdout).toContain('Logged in as root.');
  await tls('client root');
  await revoke('root --keep-current');
  expect(await rosterctl(['put', 'a', '1'], { env })).toMatchObject({ code: 0 });
});
