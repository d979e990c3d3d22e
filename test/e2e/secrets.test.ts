/**
 * Sends an encrypted value from rosterctl through the store to an application and a rendered file, then searches
 * everywhere else for the secret. A plaintext value takes the same path as a control, proving that the search works.
 */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { connect, type RosterClient } from '../../client/index.ts';
import { Browser } from '../console/browser.ts';
import { temporaryFolders, write } from '../ctl/folders.ts';
import { rosterctl } from '../ctl/run-ctl.ts';
import { freePort } from '../support/ports.ts';
import { type RunningRoster, rosterMain, startRoster } from '../support/roster.ts';
import { type SlowLine, slowLine } from '../support/slow-line.ts';
import { Actor } from './discovery/stage.ts';

const SECRET = 'correct-horse-battery-staple';
const PLAIN = 'anyone-may-read-this-value';
const P = '/config/web/';

/** Checks whether the content contains `text` verbatim, as hex, or as base64 at any of the three offsets. */
function has(place: string, text: string): boolean {
  const bytes = Buffer.from(text);
  const base64 = [0, 1, 2].map((offset) => bytes.subarray(offset).toString('base64').slice(0, -4));
  return [text, bytes.toString('hex'), ...base64].some((form) => place.includes(form));
}

const newFolder = temporaryFolders();
let folder: string;
let store: RunningRoster;
let line: SlowLine;
let client: RosterClient;
let renderer: Actor;
let monitor: string;
/** The bytes sent by each side of each connection. */
const wire = new Map<object, string>();
let printed = '';

const read = (name: string) => readFile(join(folder, name), 'latin1').catch(() => '');
const get = async (address: string, path: string) => (await fetch(`http://${address}${path}`)).text();

async function ctl(args: readonly string[], stdin = ''): Promise<string> {
  const env = { ETCDCTL_ENDPOINTS: line.endpoint, ETCDCTL_COMMAND_TIMEOUT: '60s', ETCDCTL_DIAL_TIMEOUT: '60s' };
  const { code, stdout, stderr } = await rosterctl(args, { env, stdin });
  expect(code, stderr).toBe(0);
  printed += stdout + stderr;
  return stdout.trim();
}

async function inConsole(): Promise<string> {
  const browser = new Browser(`http://${line.endpoint}`);
  await browser.open();
  const keys = await browser.post('/v3/kv/range', { key: btoa('\0'), range_end: btoa('\0') });
  const found = await browser.send('/console/api/search?q=password');
  expect([keys.status, found.status]).toEqual([200, 200]);
  return keys.text + found.text;
}

async function inDataDirectory(): Promise<string> {
  const entries = await readdir(store.dataDir, { recursive: true, withFileTypes: true });
  const files = entries.filter((entry) => entry.isFile()).map(({ parentPath, name }) => join(parentPath, name));
  return (await Promise.all(files.map((file) => readFile(file, 'latin1')))).join();
}

beforeAll(async () => {
  folder = await newFolder();
  const secretKeyFile = join(folder, 'team.key');
  store = await startRoster(['--log-level', 'debug', '--audit-log', join(folder, 'audit.log')]);
  line = await slowLine(store.endpoint, (chunk, from) => {
    wire.set(from, (wire.get(from) ?? '') + chunk.toString('latin1'));
  });
  client = connect({ endpoints: [line.endpoint], timeoutMs: 60_000 });
  const seal = ['config', 'seal', '--secret-key-file', secretKeyFile];
  await ctl([...seal, '--new-key', 'k1']);
  await ctl(['config', 'publish', P, `password=${await ctl(seal, SECRET)}`, `user=${PLAIN}`, 'port=80', '-m', 'First']);
  await write(folder, {
    'templates/web': `user={{getv "/user"}}
password={{getv "/password"}}
basic={{base64Encode (getv "/password")}}
port={{getv "/port"}}
`,
    'conf.d/web.toml': `[template]
src = "web"
dest = "${folder}/web.conf"
prefix = "${P}"
keys = ["/"]
check_cmd = "cat {{src}}; grep -q port=80 {{src}}"
reload_cmd = "cat {{dest}}"
`,
  });
  monitor = `127.0.0.1:${await freePort()}`;
  const flags = ['--watch', '--publish', 'output', '--log-level', 'debug', '--listen', monitor];
  const places = ['--node', line.endpoint, '--confdir', folder, '--secret-key-file', secretKeyFile];
  renderer = new Actor(process.execPath, [rosterMain, 'confd', ...flags, ...places]);
});

afterAll(async () => {
  client?.close();
  await renderer?.end('SIGKILL');
  await line?.close();
  await store?.stop();
});

it('a secret appears only in the application and the rendered file', async () => {
  const options = { instance: 'web-1', secretKeyFile: join(folder, 'team.key'), snapshot: join(folder, 'web.json') };
  const config = await client.config(P, options);
  expect(config.value).toEqual({ password: SECRET, user: PLAIN, port: '80' });
  await expect.poll(() => read('web.conf')).toContain(`password=${SECRET}\nbasic=${btoa(SECRET)}\n`);

  // After a failed check, the renderer publishes the error, its output and the file on disk.
  await ctl(['config', 'publish', P, 'port=99', '-m', 'Second']);
  await expect.poll(() => ctl(['get', '--prefix', '/_roster/renderers/'])).toMatch(/"error":"check: .*"current":/);
  await renderer.says('check failed');
  await expect.poll(() => read('web.json')).toContain('"99"');
  await expect.poll(() => read('audit.log')).toContain('/_roster/renderers/');
  await ctl(['history', `${P}password`]);
  await ctl(['config', 'show', `${P}@1`]);
  await ctl(['snapshot', 'save', join(folder, 'store.db')]);

  /**
   * Each location has a control string that it must contain. Logs and metrics contain no values, so their control is a
   * name.
   */
  const places: [name: string, content: string, control: string][] = [
    ['snapshot of the store', await read('store.db'), PLAIN],
    ['snapshot of the program', await read('web.json'), PLAIN],
    ['output of rosterctl', printed, PLAIN],
    ['console', await inConsole(), PLAIN],
    ['/config', await get(line.endpoint, '/config/web/default'), PLAIN],
    ['metrics of the store', await get(line.endpoint, '/metrics'), 'etcd_server_has_leader'],
    ['metrics of the renderer', await get(monitor, '/metrics'), 'roster_confd_'],
    ['status of the renderer', await get(monitor, '/status'), 'exit status 1'],
  ];
  config.close();
  await renderer.end('SIGTERM');
  await store.terminate();
  places.push(
    ['data directory', await inDataDirectory(), PLAIN],
    ['wire', [...wire.values()].join(), PLAIN],
    ['audit log', await read('audit.log'), `${P}password`],
    ['log of the store', store.log, store.endpoint],
    ['log of the renderer', renderer.errors, 'exit status 1'],
  );
  const key = (await read('team.key')).trim().split(' ')[1]!;
  for (const [name, content, control] of places) {
    const found = [SECRET, btoa(SECRET), key, control].filter((text) => has(content, text));
    expect.soft(found, name).toEqual([control]);
  }
});
