import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it, vi } from 'vitest';
import { Client } from '../../../../client/etcd/client.ts';
import { CredentialCalls } from '../../../../client/etcd/credentials.ts';
import { selectApi } from '../../../../ctl/cli/api-version.ts';
import { CONTEXTS_MAX, type ContextFile } from '../../../../ctl/connection/context-file.ts';
import { type EmbeddedStore, startEmbedded } from '../../../support/embedded.ts';
import { freePort } from '../../../support/ports.ts';
import { type RunOptions, rosterctl } from '../../run-ctl.ts';

let member: EmbeddedStore;
let apiToken: string;
let home: string;

const asRoot = (...args: string[]) => rosterctl(['--endpoints', member.endpoint, '--user', 'root:root-pw', ...args]);
const ctl = (line: string, options: RunOptions = {}) =>
  rosterctl(line.split(' '), { ...options, env: { XDG_CONFIG_HOME: home, ...options.env } });
const filePath = () => join(home, 'roster/contexts.json');
const readSaved = () => (JSON.parse(readFileSync(filePath(), 'utf8')) as ContextFile).contexts;
const logIn = async (name = 'production') =>
  expect(await ctl(`login ${member.endpoint} --name ${name} --user root:root-pw`)).toMatchObject({ code: 0 });

function writeSaved(text: string): void {
  mkdirSync(join(home, 'roster'), { recursive: true });
  writeFileSync(filePath(), text);
}

beforeAll(async () => {
  member = await startEmbedded({ 'enable-v2': true });
  for (const line of ['user add root:root-pw', 'user grant-role root root', 'user add bob:bob-pw', 'auth enable'])
    expect(await rosterctl(['--endpoints', member.endpoint, ...line.split(' ')])).toMatchObject({ code: 0 });
  const client = new Client({ endpoints: [member.endpoint], user: 'root', password: 'root-pw' });
  const create = () => new CredentialCalls(client).createToken({ name: 'ci', user: 'root', ttlSeconds: 0 });
  // A new cluster supports tokens once it has agreed on its version.
  apiToken = (await vi.waitFor(create, { timeout: 30_000 })).secret;
  client.close();
});
afterAll(() => member.stop());
beforeEach(() => {
  home = mkdtempSync(join(tmpdir(), 'roster-contexts-'));
});
afterEach(() => rmSync(home, { recursive: true, force: true }));

it('exchanges a password for a token in a private file, and uses it for both APIs', async () => {
  await logIn();
  expect(statSync(filePath()).mode & 0o777).toBe(0o600);
  expect(readFileSync(filePath(), 'utf8')).not.toContain('root-pw');
  expect(await ctl('put a 1')).toMatchObject({ code: 0, stdout: 'OK\n' });
  expect(await ctl('set /a 1')).toMatchObject({ code: 0, stdout: '1\n' });
  for (const format of ['simple', 'json']) {
    const { stdout } = await ctl(`context list -w ${format}`);
    expect(stdout).toContain('production');
    expect(stdout).not.toContain(readSaved()[0]!.token);
  }
});

it('saves nothing after a failed login', async () => {
  expect(await ctl(`login ${member.endpoint} --user root:wrong`)).toMatchObject({ code: 2 });
  expect((await ctl(`login ${member.endpoint}`)).stderr).toContain('standard input is not a terminal');
  expect((await ctl('context list')).stdout).toContain('No contexts found');
});

it('asks for a token, saves it unchanged, and does not revoke it on logout', async () => {
  let isAnswered = false;
  const answer = async () => {
    const text = isAnswered ? '' : `${apiToken}\n`;
    isAnswered = true;
    return text;
  };
  expect((await ctl(`login ${member.endpoint}`, { answer })).stdout).toContain('Logged in as root.');
  expect(readSaved()).toMatchObject([{ name: member.endpoint, token: apiToken }]);
  expect((await ctl('logout')).stdout).toContain('The token itself was not revoked.');
  expect(readSaved()[0]!.token).toBeUndefined();
  expect(await ctl(`get a --auth-jwt-token ${apiToken}`)).toMatchObject({ code: 0 });
});

it('revokes an exchanged token on logout, and logs in again by name', async () => {
  await logIn();
  const { token } = readSaved()[0]!;
  expect(await ctl('logout')).toMatchObject({ code: 0 });
  expect((await ctl(`get a --auth-jwt-token ${token}`)).stderr).toContain('the token has been revoked');
  expect((await ctl('get a')).stderr).toContain('hint: run rosterctl login --name production');
  expect(await ctl('login --name production --user root:root-pw')).toMatchObject({ code: 0 });
  expect(await ctl('get a')).toMatchObject({ code: 0 });
});

it('revokes the exchanged token that another login replaces', async () => {
  await logIn();
  const { token } = readSaved()[0]!;
  expect(await ctl('login --user root:root-pw')).toMatchObject({ code: 0, stderr: '' });
  expect((await ctl(`get a --auth-jwt-token ${token}`)).stderr).toContain('the token has been revoked');
  expect(await ctl('get a')).toMatchObject({ code: 0 });
});

it('removes the token and fails if logout cannot reach the cluster', async () => {
  const gone = { name: 'gone', endpoints: [`http://127.0.0.1:${await freePort()}`], token: apiToken, ownsToken: true };
  writeSaved(JSON.stringify({ current: 'gone', contexts: [gone] }));
  const { code, stderr } = await ctl('logout --dial-timeout 100ms');
  expect([code, stderr]).toEqual([1, expect.stringContaining('but cannot revoke it')]);
  expect(readSaved()[0]!.token).toBeUndefined();
});

it('ends a login when the password changes', async () => {
  await ctl(`login ${member.endpoint} --user bob:bob-pw`);
  expect((await ctl('get a')).stderr).toContain('permission denied');
  await rosterctl(
    ['--endpoints', member.endpoint, '--user', 'root:root-pw', 'user', 'passwd', 'bob', '--interactive=false'],
    { stdin: 'new\n' },
  );
  expect((await ctl('get a')).stderr).toContain('hint: run rosterctl login');
});

it('ignores the context if endpoints are explicit, and its token if a user is', async () => {
  await logIn();
  const env = { ETCDCTL_ENDPOINTS: member.endpoint };
  expect((await ctl(`get a --endpoints ${member.endpoint}`)).stderr).toContain('user name is empty');
  expect((await ctl('get a', { env })).stderr).toContain('user name is empty');
  expect((await ctl('get a --context production', { env })).stderr).toContain('cannot be combined');
  expect((await ctl('context use production', { env })).stderr).toContain('while ETCDCTL_ENDPOINTS is set');
  expect((await ctl('get a --user root:wrong')).stderr).toContain('authentication failed');
});

it('selects, switches and deletes contexts', async () => {
  await logIn('a');
  await logIn('b');
  await ctl('logout');
  expect(await ctl('--context a get a')).toMatchObject({ code: 0 });
  expect(await ctl('get a', { env: { ETCDCTL_CONTEXT: 'a' } })).toMatchObject({ code: 0 });
  expect((await ctl('get a --context c')).stderr).toContain('context "c" does not exist');
  expect((await ctl('get a --context=')).stderr).toContain('--context cannot be empty');
  await ctl('context use a');
  expect(await ctl('get a')).toMatchObject({ code: 0 });
  expect((await ctl('context delete a')).stderr).toContain('there is no current context');
  expect(JSON.parse((await ctl('context list -w json')).stdout)).toMatchObject([{ name: 'b', current: false }]);
});

it('names the context in a confirmation prompt', async () => {
  await logIn();
  const { header } = JSON.parse((await asRoot('put', '/prompt', '1', '-w', 'json')).stdout);
  await asRoot('put', '/prompt', '2');
  const { stderr } = await ctl(`restore /prompt --rev ${header.revision}`, { answer: async () => 'n\n' });
  expect(stderr).toContain('Apply this change in context "production"? [y/N]');
});

it('reports a damaged file without quoting it, unless the command does not need it', async () => {
  writeSaved(`{"token": ${apiToken}`);
  const { code, stderr } = await ctl('get a');
  expect([code, stderr]).toEqual([1, expect.stringContaining('the file is not valid JSON')]);
  expect(stderr).not.toContain('roster_');
  expect(await ctl('version')).toMatchObject({ code: 0 });
  expect(await ctl(`get a --endpoints ${member.endpoint} --user root:root-pw`)).toMatchObject({ code: 0 });
});

it('limits the number of contexts', async () => {
  const contexts = Array.from({ length: CONTEXTS_MAX }, (_, i) => ({ name: `c${i}`, endpoints: [member.endpoint] }));
  writeSaved(JSON.stringify({ contexts }));
  expect((await ctl(`login ${member.endpoint} --user root:root-pw`)).stderr).toContain('contexts are limited to 100');
});

it.each([
  ['loc', 'lock'],
  ['conf', 'config'],
  ['cont', 'context'],
  ['logi', 'login'],
])('expands %s to %s', (word, name) => {
  expect(selectApi([word], {}).name).toBe(name);
});
