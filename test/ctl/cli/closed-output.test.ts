/** Both programs run as processes here, because only a real pipe can be closed by its reader. */
import { type StdioOptions, spawn } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { join } from 'node:path';
import { Writable } from 'node:stream';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../client/index.ts';
import { run } from '../../../ctl/cli/run.ts';
import { type EmbeddedNode, startNode } from '../../../server/programs/embedded/embedded.ts';
import { rosterctlMain, rosterMain } from '../../support/roster.ts';
import { createTempDirFactory, writeFiles } from '../temp-dirs.ts';

const createTempDir = createTempDirFactory();
let store: EmbeddedNode;
let client: Client;

beforeAll(async () => {
  store = await startNode({ flags: { 'enable-v2': true } });
  client = new Client({ endpoints: [store.endpoint], timeoutMs: 30_000 });
  await client.put('/a/key', '1');
});
afterAll(async () => {
  client?.close();
  await store?.stop();
});

/** Runs a program whose `closed` streams have no reader. */
async function runProcess(args: readonly string[], closed: readonly ('stdout' | 'stderr')[], stdio?: StdioOptions) {
  const env = { PATH: process.env.PATH, ETCDCTL_ENDPOINTS: `http://${store.endpoint}` };
  const child = spawn(process.execPath, args, { env, stdio });
  onTestFinished(() => void child.kill('SIGKILL'));
  let stderr = '';
  child.stderr!.setEncoding('utf8').on('data', (text: string) => {
    stderr += text;
  });
  for (const name of closed) child[name]!.destroy();
  const code = await new Promise((resolve) => child.once('close', resolve));
  return { code, stderr };
}

describe('a closed pipe', () => {
  it.for([
    ['its own exit code', ['diff', '/a/', '/b/'], 1],
    ["a command's later exit code", ['lock', 'l', '--', 'sh', '-c', 'trap "" PIPE; while echo; do :; done; exit 9'], 9],
    ['the exit code of a usage error', ['get'], 128],
  ] as const)('leaves rosterctl %s', async ([, args, code]) => {
    expect(await runProcess([rosterctlMain, ...args], ['stdout', 'stderr'])).toMatchObject({ code });
  });

  it.for(['simple', 'json'])('fails token create -w %s, and says how to revoke the token', async (format) => {
    const name = `lost-${format}`;
    const args = [rosterctlMain, 'token', 'create', name, '--preset', 'viewer', '-w', format];
    const { code, stderr } = await runProcess(args, ['stdout']);
    expect(code).toBe(1);
    expect(stderr).toContain(`rosterctl token revoke ${name}`);
    expect(stderr).not.toContain('roster_');
  });

  it('leaves roster its exit code', async () => {
    const directory = await createTempDir();
    await writeFiles(directory, { 'web.json': '{' });
    const args = [rosterMain, 'registrator', 'validate', join(directory, 'web.json')];
    expect(await runProcess(args, ['stdout'])).toEqual({ code: 1, stderr: '' });
  });

  it.for(['--onetime', '--watch'])('ends confd --noop %s without an error', async (mode) => {
    const directory = await createTempDir();
    const resource = (name: string) => `[template]\nsrc = "t"\ndest = "${directory}/${name}"\nkeys = ["/a"]\n`;
    const resources = ['a', 'b', 'c'].map((name) => [`conf.d/${name}.toml`, resource(name)] as const);
    await writeFiles(directory, { ...Object.fromEntries(resources), 'templates/t': 'text' });
    const args = [rosterMain, 'confd', mode, '--noop', '--confdir', directory];
    expect(await runProcess(args, ['stdout'])).toMatchObject({ code: 0 });
  });

  it.for([
    'watch /a/key --rev 1',
    'watch /a/key --rev 1 -- yes',
    'lock held',
    'elect election me',
    'elect --listen observed',
    'lease keep-alive LEASE',
    'top --interval 100ms',
    'service watch web',
    'export',
    '--api 2 watch /v2 --forever --after-index 1',
    '--api 2 exec-watch /v2 --after-index 1 -- echo',
    '--api 2 cluster-health --forever',
  ])('stops rosterctl %s without an error', async (line) => {
    const { ID } = await client.leaseGrant(600);
    await client.put('observed/1', 'leader');
    await client.put('/services/web/1', '{"host":"127.0.0.1","port":1}');
    for (const value of ['1', '2'])
      await fetch(`http://${store.endpoint}/v2/keys/v2?value=${value}`, { method: 'PUT' });
    const stdout = new Writable({ write: (_chunk, _encoding, done) => done(new Error('EPIPE')) }).on('error', () => {});
    const stderr = new Writable({ write: (_chunk, _encoding, done) => done() });
    const env = { PATH: process.env.PATH, ETCDCTL_ENDPOINTS: `http://${store.endpoint}` };
    const io = { stdin: process.stdin, stdout, stderr, env, signal: new AbortController().signal };
    expect(await run(line.replace('LEASE', ID.toString(16)).split(' '), io)).toBe(0);
    for (const prefix of ['held/', 'election/']) expect((await client.getPrefix(prefix)).kvs).toEqual([]);
  });
});

it.runIf(process.platform === 'linux').for([
  ['rosterctl export', [rosterctlMain, 'export']],
  ['roster version', [rosterMain, 'version']],
] as const)('%s fails if the disk is full', async ([, args]) => {
  const full = openSync('/dev/full', 'w');
  onTestFinished(() => closeSync(full));
  expect(await runProcess(args, [], ['ignore', full, 'pipe'])).toEqual({
    code: 1,
    stderr: expect.stringMatching(/^\w+: cannot write to standard output: ENOSPC.*\n$/),
  });
});
