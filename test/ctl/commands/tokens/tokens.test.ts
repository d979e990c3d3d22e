import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { connect as connectBrowser } from '../../../../client/browser/index.ts';
import { isSecret } from '../../../../client/credentials/token-secret.ts';
import { connect, readTokenFile } from '../../../../client/index.ts';
import type { Credential } from '../../../../core/wire/credentials.ts';
import { findExpiringTokens } from '../../../../ctl/commands/diagnose/token-checks.ts';
import { type EmbeddedStore, startEmbedded } from '../../../support/embedded.ts';
import { enableTokens, type TokenCluster } from '../../../support/tokens.ts';

const directory = mkdtempSync(join(tmpdir(), 'roster-tokens-'));
const file = join(directory, 'token');
let member: EmbeddedStore;
let cluster: TokenCluster;

beforeAll(async () => {
  member = await startEmbedded({ 'enable-v2': true });
  cluster = await enableTokens(member.endpoint);
});
afterAll(async () => {
  await member.stop();
  rmSync(directory, { recursive: true });
});

const withToken = (token: string, line: string) => cluster.ctl(line, { env: { ROSTER_TOKEN: token } });

it('creates a scoped token and its user, prints only the secret, and names the token in the history', async () => {
  const { stdout } = await cluster.asRoot('token create deploy-web --preset publisher --prefix /config/web/ --ttl 90d');
  expect(isSecret(stdout.slice(0, -1))).toBe(true);
  writeFileSync(file, stdout);
  expect(await cluster.ctl(`put /config/web/a 1 --token-file ${file}`)).toMatchObject({ code: 0 });
  expect((await withToken(stdout, 'put /config/db/a 1')).stderr).toContain('permission denied');
  expect(await cluster.succeed('history /config/web/a -w table')).toContain('(token deploy-web)');
  expect(await cluster.succeed('history /config/web/a -w json')).toContain('"token":"deploy-web"');
  expect(await withToken(stdout, 'config publish /config/web/ a=2 -m first')).toMatchObject({ code: 0 });
  expect(await cluster.succeed('history /config/web/')).toContain('(token deploy-web)');
  // The member records a use in the background.
  await expect
    .poll(async () => (await cluster.asRoot('token list', { isTerminal: true, columns: 80 })).stdout)
    .toMatch(/^deploy-web +api +deploy-web +root +in (?:89|90)d +<1h ago$/m);
  expect(JSON.parse(await cluster.succeed('token list -w json'))).toContainEqual(
    expect.objectContaining({ name: 'deploy-web', kind: 'api', state: 'active', revoked: null }),
  );
});

it('authenticates v2 commands, backups and the browser client', async () => {
  const token = await cluster.succeed('token create v2 --user=root');
  expect(await withToken(token, 'set /a 1')).toMatchObject({ code: 0, stdout: '1\n' });
  const browser = connectBrowser({ url: `http://${member.endpoint}`, token });
  await browser.put('b', '2');
  expect((await browser.getEntry('b', { authors: true }))?.author?.token).toBe('v2');
  const backup = await cluster.succeed('token create nightly --preset backup');
  expect(await withToken(backup, `backup ${join(directory, 'backups')}`)).toMatchObject({ code: 0 });
  await cluster.succeed('token revoke v2');
  expect((await withToken(token, 'set /a 2')).code).not.toBe(0);
  await expect(browser.get('b')).rejects.toMatchObject({ code: 'TokenRevoked' });
});

it('lets a flag override ROSTER_TOKEN, and reports a typo in it', async () => {
  const typo = (await cluster.succeed('token create typo --user root')).slice(0, -1);
  expect(await withToken(typo, 'get a --user root:pw')).toMatchObject({ code: 0 });
  const { code, stderr } = await withToken(typo, 'get a');
  expect([code, stderr]).toEqual([1, expect.stringContaining('ROSTER_TOKEN has a typo')]);
  expect(stderr).not.toContain(typo);
});

it('hides the token from the command of a lock', async () => {
  const { stdout } = await withToken(await cluster.succeed('token create locker --user root'), 'lock a env');
  expect(stdout).toContain('ETCD_LOCK_KEY');
  expect(stdout).not.toContain('roster_');
});

it('lists the tokens that a revoked token created', async () => {
  const parent = await cluster.succeed('token create parent --user root');
  const child = JSON.parse((await withToken(parent, 'token create child --user root -w json')).stdout) as {
    token: string;
  };
  expect(await cluster.succeed('token revoke parent')).toMatch(/still work.*\nNAME .*\nchild /);
  expect((await withToken(parent, 'get a')).stderr).toContain('the token has been revoked');
  expect(await withToken(child.token, 'get a')).toMatchObject({ code: 0 });
  expect(await cluster.succeed('token list')).not.toContain('parent');
  expect(await cluster.succeed('token list --all')).toMatch(/^parent .* revoked/m);
});

it.each([
  ['token create a', 'requires --user or --preset'],
  ['token create a --preset agent --preset application --service a', '--preset can be given only once'],
  ['token reopen a.join --preset agent --preset application', '--preset can be given only once'],
  ['user add a --no-password --preset agent --preset viewer', '--preset can be given only once'],
  ['token create a --user nobody', 'user name not found'],
  ['token create a --preset viewer --ttl 90', '--ttl must be a duration'],
  ['token create a --preset viewer --ttl 9999d', 'at most 3650 days'],
  ['token create a/b --preset viewer', 'a token name must be'],
  ['token create first --preset viewer', 'already exists'],
  ['token create root --preset viewer', 'has other roles than the preset'],
  ['token revoke nothing', 'no token has this name'],
  [`token revoke roster_${'a'.repeat(49)}`, 'not its secret'],
  ['downgrade enable 0.4.0', 'downgrade every member to 0.5.0 first'],
  ['downgrade enable 0.5.0 --force', 'unknown flag: --force'],
])('rejects "%s" without changing a user or role', async (line, message) => {
  const before = await cluster.succeed('auth status');
  expect(await cluster.asRoot(line)).toMatchObject({ stdout: '', stderr: expect.stringContaining(message) });
  expect(await cluster.succeed('auth status')).toBe(before);
});

it("moves the library's calls and watches to a rotated token file", async () => {
  writeFileSync(file, await cluster.succeed('token create old --user root'));
  const client = connect({ url: member.endpoint, token: readTokenFile(file) });
  onTestFinished(() => client.close());
  const { header } = await client.etcd.put('rotated', '1');
  const watch = client.etcd.watch('rotated', { start_revision: header!.revision })[Symbol.asyncIterator]();
  await watch.next();
  writeFileSync(file, await cluster.succeed('token create new --user root'));
  await cluster.succeed('token revoke old');
  await client.put('rotated', '2');
  expect((await watch.next()).value).toMatchObject({ kind: 'events', revision: header!.revision + 1 });
});

it.each([
  [true, { age: 80, left: 10, unused: 1 }],
  [false, { age: 70, left: 20, unused: 1 }],
  [false, { age: 80, left: 10, unused: 60 }],
  [false, { age: 1, left: 6, unused: 0 }],
  [true, { age: 6, left: 1, unused: 0 }],
  [false, { age: 90, left: -1, unused: 2 }],
])('doctor warns (%s) about a token with these days: %j', (warns, { age, left, unused }) => {
  const at = (days: number) => (1000 + days) * 86_400_000;
  const token = {
    kind: 0,
    name: 'ci',
    created_ms: at(-age),
    expires_ms: at(left),
    used_ms: at(-unused),
    revoked_ms: 0,
  };
  expect(findExpiringTokens([token as Credential], at(0))).toHaveLength(warns ? 1 : 0);
});
