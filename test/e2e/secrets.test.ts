/**
 * Sends an encrypted value from rosterctl through the store to an application and a rendered file, then searches
 * everywhere else for the secret. A plaintext value takes the same path as a control, proving that the search works.
 */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { connect, type RosterClient } from '../../client/index.ts';
import { Browser } from '../console/browser.ts';
import { rosterctl } from '../ctl/run-ctl.ts';
import { createTempDirFactory, writeFiles } from '../ctl/temp-dirs.ts';
import { type FaultProxy, startFaultProxy } from '../support/fault-proxy.ts';
import { freePort } from '../support/ports.ts';
import { type RunningRoster, rosterMain, startRoster } from '../support/roster.ts';
import { TestProcess } from './discovery/harness.ts';

const SECRET = 'correct-horse-battery-staple';
const PLAIN_VALUE = 'anyone-may-read-this-value';
const PREFIX = '/config/web/';

/** Checks whether the content contains `text` verbatim, as hex, or as base64 at any of the three offsets. */
function containsInAnyEncoding(content: string, text: string): boolean {
  const bytes = Buffer.from(text);
  const base64 = [0, 1, 2].map((offset) => bytes.subarray(offset).toString('base64').slice(0, -4));
  return [text, bytes.toString('hex'), ...base64].some((form) => content.includes(form));
}

const createTempDir = createTempDirFactory();
let directory: string;
let store: RunningRoster;
let proxy: FaultProxy;
let client: RosterClient;
let renderer: TestProcess;
let monitoringAddress: string;
/** The bytes sent by each side of each connection. */
const wireTraffic = new Map<object, string>();
let ctlOutput = '';

const read = (name: string) => readFile(join(directory, name), 'latin1').catch(() => '');
const get = async (address: string, path: string) => (await fetch(`http://${address}${path}`)).text();

async function ctl(args: readonly string[], stdin = ''): Promise<string> {
  const env = { ETCDCTL_ENDPOINTS: proxy.endpoint, ETCDCTL_COMMAND_TIMEOUT: '60s', ETCDCTL_DIAL_TIMEOUT: '60s' };
  const { code, stdout, stderr } = await rosterctl(args, { env, stdin });
  expect(code, stderr).toBe(0);
  ctlOutput += stdout + stderr;
  return stdout.trim();
}

async function readConsole(): Promise<string> {
  const browser = new Browser(`http://${proxy.endpoint}`);
  await browser.open();
  const keys = await browser.post('/v3/kv/range', { key: btoa('\0'), range_end: btoa('\0') });
  const found = await browser.send('/console/api/search?q=password');
  expect([keys.status, found.status]).toEqual([200, 200]);
  return keys.text + found.text;
}

async function readDataDirectory(): Promise<string> {
  const entries = await readdir(store.dataDir, { recursive: true, withFileTypes: true });
  const files = entries.filter((entry) => entry.isFile()).map(({ parentPath, name }) => join(parentPath, name));
  return (await Promise.all(files.map((file) => readFile(file, 'latin1')))).join();
}

beforeAll(async () => {
  directory = await createTempDir();
  const secretKeyFile = join(directory, 'team.key');
  store = await startRoster(['--log-level', 'debug', '--audit-log', join(directory, 'audit.log')]);
  proxy = await startFaultProxy(store.endpoint, (chunk, from) => {
    wireTraffic.set(from, (wireTraffic.get(from) ?? '') + chunk.toString('latin1'));
  });
  client = connect({ endpoints: [proxy.endpoint], timeoutMs: 60_000 });
  const encryptArgs = ['config', 'encrypt', '--secret-key-file', secretKeyFile];
  await ctl([...encryptArgs, '--new-key', 'k1']);
  await ctl([
    'config',
    'publish',
    PREFIX,
    `password=${await ctl(encryptArgs, SECRET)}`,
    `user=${PLAIN_VALUE}`,
    'port=80',
    '-m',
    'First',
  ]);
  await writeFiles(directory, {
    'templates/web': `user={{getv "/user"}}
password={{getv "/password"}}
basic={{base64Encode (getv "/password")}}
port={{getv "/port"}}
`,
    'conf.d/web.toml': `[template]
src = "web"
dest = "${directory}/web.conf"
prefix = "${PREFIX}"
keys = ["/"]
check_cmd = "cat {{src}}; grep -q port=80 {{src}}"
reload_cmd = "cat {{dest}}"
`,
  });
  monitoringAddress = `127.0.0.1:${await freePort()}`;
  const flags = ['--watch', '--publish', 'output', '--log-level', 'debug', '--listen', monitoringAddress];
  const sourceFlags = ['--node', proxy.endpoint, '--confdir', directory, '--secret-key-file', secretKeyFile];
  renderer = new TestProcess(process.execPath, [rosterMain, 'confd', ...flags, ...sourceFlags]);
});

afterAll(async () => {
  client?.close();
  await renderer?.kill('SIGKILL');
  await proxy?.close();
  await store?.stop();
});

it('a secret appears only in the application and the rendered file', async () => {
  const options = {
    instance: 'web-1',
    secretKeyFile: join(directory, 'team.key'),
    snapshot: join(directory, 'web.json'),
  };
  const config = await client.config(PREFIX, options);
  expect(config.value).toEqual({ password: SECRET, user: PLAIN_VALUE, port: '80' });
  await expect.poll(() => read('web.conf')).toContain(`password=${SECRET}\nbasic=${btoa(SECRET)}\n`);

  // After a failed check, the renderer publishes the error, its output and the file on disk.
  await ctl(['config', 'publish', PREFIX, 'port=99', '-m', 'Second']);
  await expect.poll(() => ctl(['get', '--prefix', '/_roster/renderers/'])).toMatch(/"error":"check: .*"current":/);
  await renderer.waitForLog('check failed');
  await expect.poll(() => read('web.json')).toContain('"99"');
  await expect.poll(() => read('audit.log')).toContain('/_roster/renderers/');
  await ctl(['history', `${PREFIX}password`]);
  await ctl(['config', 'show', `${PREFIX}@1`]);
  await ctl(['snapshot', 'save', join(directory, 'store.db')]);

  /**
   * Each location has a control string that it must contain. Logs and metrics contain no values, so their control is a
   * name.
   */
  const locations: [name: string, content: string, control: string][] = [
    ['snapshot of the store', await read('store.db'), PLAIN_VALUE],
    ['snapshot of the program', await read('web.json'), PLAIN_VALUE],
    ['output of rosterctl', ctlOutput, PLAIN_VALUE],
    ['console', await readConsole(), PLAIN_VALUE],
    ['/config', await get(proxy.endpoint, '/config/web/default'), PLAIN_VALUE],
    ['metrics of the store', await get(proxy.endpoint, '/metrics'), 'etcd_server_has_leader'],
    ['metrics of the renderer', await get(monitoringAddress, '/metrics'), 'roster_confd_'],
    ['status of the renderer', await get(monitoringAddress, '/status'), 'exit status 1'],
  ];
  config.close();
  await renderer.kill('SIGTERM');
  await store.terminate();
  locations.push(
    ['data directory', await readDataDirectory(), PLAIN_VALUE],
    ['wire', [...wireTraffic.values()].join(), PLAIN_VALUE],
    ['audit log', await read('audit.log'), `${PREFIX}password`],
    ['log of the store', store.log, store.endpoint],
    ['log of the renderer', renderer.stderr, 'exit status 1'],
  );
  const key = (await read('team.key')).trim().split(' ')[1]!;
  for (const [name, content, control] of locations) {
    const found = [SECRET, btoa(SECRET), key, control].filter((text) => containsInAnyEncoding(content, text));
    expect.soft(found, name).toEqual([control]);
  }
});
