import { execFile, execFileSync, spawn } from 'node:child_process';
import { appendFileSync, existsSync, mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { startEtcd } from '../support/etcd.ts';
import { findPeer } from '../support/peers.ts';
import { rosterMain, startRoster } from '../support/roster.ts';
import { TIER } from '../support/tier.ts';
import { WAIT_TIMEOUT_MS } from '../support/timeouts.ts';

/** Tests the long-running commands of Debian's `etcdctl`: mirrors, snapshots, alarms, locks and elections. */
const etcd = findPeer('etcd-oldest') ?? '';
const etcdctl = findPeer('etcdctl') ?? '';
/** Off by default, because the load test takes a minute and its result depends on the machine. */
const SHOULD_CHECK_PERF = process.env.ROSTER_CHECK_PERF === '1';
const COMMAND_TIMEOUT_MS = 30_000;
/** Poll infrequently, because each attempt spawns etcdctl. */
const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS, interval: 500 };
const VALUE_BYTES = 100_000;

interface Server {
  readonly endpoint: string;
  stop(): Promise<void>;
}
interface Output {
  code: number;
  stdout: string;
  stderr: string;
}

let directory: string;
const cleanups: (() => Promise<void> | void)[] = [];
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'roster-etcdctl-'));
});
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
  rmSync(directory, { recursive: true, force: true });
});

async function start(kind: 'etcd' | 'roster', args: readonly string[] = []): Promise<Server> {
  const server = kind === 'etcd' ? await startEtcd(etcd, args) : await startRoster(args);
  cleanups.push(() => server.stop());
  return server;
}

const buildEnv = ({ endpoint }: Server) => ({ ...process.env, ETCDCTL_API: '3', ETCDCTL_ENDPOINTS: endpoint });

function run(server: Server, args: readonly string[], timeout = COMMAND_TIMEOUT_MS): Promise<Output> {
  return new Promise((resolve) => {
    execFile(etcdctl, args, { env: buildEnv(server), timeout, maxBuffer: 1 << 26 }, (error, stdout, stderr) => {
      resolve({ code: error === null ? 0 : Number(error.code ?? -1), stdout, stderr });
    });
  });
}

/** Runs a command that must succeed, and returns its output. */
async function runOk(server: Server, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await run(server, args);
  expect({ args, code, stderr }).toEqual({ args, code: 0, stderr: expect.any(String) });
  return stdout;
}

/** Starts a command that runs until it is interrupted. */
function runInBackground(server: Server, args: readonly string[]): { said(): string; interrupt(): Promise<void> } {
  const child = spawn(etcdctl, args, { env: buildEnv(server), stdio: ['ignore', 'pipe', 'pipe'] });
  const closed = new Promise<void>((resolve) => child.once('close', () => resolve()));
  let output = '';
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding('utf8').on('data', (chunk: string) => {
      output += chunk;
    });
  }
  cleanups.push(async () => {
    child.kill('SIGKILL');
    await closed;
  });
  return {
    said: () => output,
    interrupt: () => {
      child.kill('SIGINT');
      return closed;
    },
  };
}

/** Runs the operations as one transaction. */
async function runTxn({ endpoint }: Server, success: readonly object[]): Promise<void> {
  const response = await fetch(`http://${endpoint}/v3/kv/txn`, { method: 'POST', body: JSON.stringify({ success }) });
  expect(response.status).toBe(200);
}
const base64 = (text: string) => Buffer.from(text).toString('base64');
const put = (key: string, value: string) => ({ request_put: { key: base64(key), value: base64(value) } });

describe.skipIf(etcd === '' || etcdctl === '')('etcdctl make-mirror', () => {
  it.each([
    ...(TIER === 'soak'
      ? ([
          ['roster', 'roster'],
          ['roster', 'etcd'],
        ] as const)
      : []),
    ['etcd', 'roster'],
  ] as const)('copies %s to %s and replicates later changes', async (from, to) => {
    const [source, target] = await Promise.all([start(from), start(to)]);
    // Write enough keys that the initial sync needs more than one page.
    for (let i = 0; i < 12; i++) {
      await runTxn(
        source,
        Array.from({ length: 100 }, (_, j) => put(`/m/${i}/${j}`, `${i * 100 + j}`)),
      );
    }
    await runOk(source, 'put', '/other', 'not mirrored');
    await runOk(target, 'put', '/own', 'stays');
    const mirror = runInBackground(source, ['make-mirror', '--prefix=/m/', '--dest-prefix=/copy/', target.endpoint]);
    const moved = runInBackground(source, ['make-mirror', '--prefix=/m/', target.endpoint]);
    const count = async (server: Server, prefix: string) =>
      JSON.parse(await runOk(server, 'get', prefix, '--prefix', '--limit=1', '-w', 'json')).count as number | undefined;
    await expect.poll(() => count(target, '/m/'), POLL_OPTIONS).toBe(1200);
    await expect.poll(() => count(target, '/copy/'), POLL_OPTIONS).toBe(1200);
    await runOk(source, 'del', '/m/1/', '--prefix');
    await runTxn(source, [
      put('/m/new', 'a'),
      put('/m/0/0', 'changed'),
      { request_delete_range: { key: base64('/m/2/2') } },
    ]);
    await runOk(source, 'put', '/m/last', 'x');
    const expected = await runOk(source, 'get', '/m/', '--prefix');
    expect(expected).toContain('changed');
    await expect.poll(() => runOk(target, 'get', '/m/', '--prefix'), POLL_OPTIONS).toBe(expected);
    await expect
      .poll(() => runOk(target, 'get', '/copy/', '--prefix'), POLL_OPTIONS)
      .toBe(expected.replaceAll('/m/', '/copy/'));
    expect(await runOk(target, 'get', '/o', '--prefix')).toBe('/own\nstays\n');
    // make-mirror prints its key count every 30 seconds.
    for (const command of [mirror, moved]) expect(command.said()).toMatch(/^(\d+\n)*$/);
    await Promise.all([mirror.interrupt(), moved.interrupt()]);
  });
});

describe.skipIf(etcdctl === '')('etcdctl snapshot save', () => {
  it('saves a file from which a new member restores everything', async () => {
    const source = await start('roster');
    for (let i = 0; i < 20; i++) {
      await runTxn(
        source,
        Array.from({ length: 100 }, (_, j) => put(`/s/${i}/${j}`, 'x'.repeat(500))),
      );
    }
    await runOk(source, 'del', '/s/3/', '--prefix');
    const lease = /lease ([0-9a-f]+)/.exec(await runOk(source, 'lease', 'grant', '600'))![1]!;
    await runOk(source, 'put', `--lease=${lease}`, '/leased', 'x');
    await runOk(source, 'user', 'add', 'alice:secret');
    await runOk(source, 'role', 'add', 'app');
    const file = join(directory, 'saved.db');
    expect(await runOk(source, 'snapshot', 'save', file)).toContain(`Snapshot saved at ${file}`);
    expect(existsSync(`${file}.part`)).toBe(false);
    expect(statSync(file).size % 512).toBe(32);
    const before = await runOk(source, 'get', '/', '--prefix', '-w', 'json');

    const data = join(directory, 'restored');
    const status = execFileSync(process.execPath, [rosterMain, 'snapshot', 'status', file], { encoding: 'utf8' });
    expect(status).toMatch(/^[0-9a-f]+, \d+, \d+, /);
    execFileSync(process.execPath, [rosterMain, 'snapshot', 'restore', file, '--data-dir', data], { encoding: 'utf8' });
    const restored = await start('roster', ['--data-dir', data]);
    const parseRange = (text: string) => {
      const { header, ...rest } = JSON.parse(text) as { header: { revision: number } };
      return { revision: header.revision, ...rest };
    };
    expect(parseRange(await runOk(restored, 'get', '/', '--prefix', '-w', 'json'))).toEqual(parseRange(before));
    expect(await runOk(restored, 'lease', 'timetolive', lease, '--keys')).toContain('[/leased]');
    expect([await runOk(restored, 'user', 'list'), await runOk(restored, 'role', 'list')]).toEqual([
      'alice\n',
      'app\n',
    ]);
    const readHash = async (server: Server) => (await runOk(server, 'endpoint', 'hashkv')).split(', ')[1];
    expect(await readHash(restored)).toBe(await readHash(source));
  });
});

describe.skipIf(etcd === '' || etcdctl === '')('etcdctl alarm', () => {
  /**
   * Fills the store to its quota, then frees space and disarms the alarm. By default, Roster drops history and
   * disarms the alarm automatically, so it needs two flags to match etcd.
   */
  async function runAlarmScenario(kind: 'etcd' | 'roster'): Promise<string[]> {
    const manual = kind === 'roster' ? ['--quota-manual-disarm', '--auto-compaction-retention=0'] : [];
    const server = await start(kind, ['--quota-backend-bytes', '2097152', ...manual]);
    const value = 'v'.repeat(VALUE_BYTES);
    let rejected: Output | undefined;
    for (let i = 0; i < 100 && rejected === undefined; i++) {
      const output = await run(server, ['put', `/full/${i % 3}`, value]);
      if (output.code !== 0) rejected = output;
    }
    const transcript = [`put: ${rejected?.stderr}`];
    const record = async (...args: string[]) => {
      const { code, stdout, stderr } = await run(server, args);
      transcript.push(`${args.join(' ').slice(0, 40)}: ${stdout}${stderr}${code}`);
    };
    await record('alarm', 'list');
    await record('endpoint', 'health');
    await record('put', 'small', 'x');
    await record('lease', 'grant', '60');
    await record('get', 'small');
    await record('del', '/full/0');
    const { header } = JSON.parse(await runOk(server, 'get', 'x', '-w', 'json')) as { header: { revision: number } };
    await runOk(server, 'compaction', '--physical', String(header.revision));
    await record('defrag');
    await record('alarm', 'list');
    await record('alarm', 'disarm');
    await record('alarm', 'list');
    await record('put', 'small', 'x');
    const masks: [RegExp, string][] = [
      [/memberID:\d+/g, 'memberID:#'],
      [/lease [0-9a-f]+/g, 'lease #'],
      [/\{"level":"warn","ts":"[^"]*","caller":"[^"]*"/g, '{"level":"warn"'],
      [/"target":"[^"]*"/g, '"target":"#"'],
      [/took = [^\s"]+/g, 'took = #'],
    ];
    return transcript.map((line) =>
      masks.reduce((text, [pattern, by]) => text.replace(pattern, by), line.replaceAll(server.endpoint, '<endpoint>')),
    );
  }

  it('raises, lists and disarms NOSPACE as etcd does', async () => {
    const [expected, actual] = [await runAlarmScenario('etcd'), await runAlarmScenario('roster')];
    expect(expected.join('\n')).toContain('alarm:NOSPACE');
    expect(actual).toEqual(expected);
  });
});

describe.skipIf(etcdctl === '')('etcdctl', () => {
  it('grants a lock to one client at a time', async () => {
    const server = await start('roster');
    const journal = join(directory, 'journal');
    appendFileSync(journal, '');
    const work = (name: string) => `echo in ${name} >> ${journal}; sleep 0.2; echo out ${name} >> ${journal}`;
    const outputs = await Promise.all(
      ['a', 'b', 'c', 'd'].map((name) => run(server, ['lock', '/lock', '--', 'sh', '-c', work(name)])),
    );
    expect(outputs.map(({ code }) => code)).toEqual([0, 0, 0, 0]);
    const lines = readFileSync(journal, 'utf8').trim().split('\n');
    expect(lines).toHaveLength(8);
    for (let i = 0; i < lines.length; i += 2) expect(lines[i + 1]).toBe(lines[i]!.replace('in', 'out'));
    expect((await run(server, ['lock', '/lock', '--', 'sh', '-c', 'exit 3'])).code).not.toBe(0);
  });

  it('elects the next candidate when the leader resigns, and notifies observers', async () => {
    const server = await start('roster');
    const listener = runInBackground(server, ['elect', '-l', '/mayor']);
    const first = runInBackground(server, ['elect', '/mayor', 'one']);
    await expect.poll(() => first.said(), POLL_OPTIONS).toMatch(/^\/mayor\/[0-9a-f]+\none\n/);
    const second = runInBackground(server, ['elect', '/mayor', 'two']);
    await expect.poll(() => listener.said(), POLL_OPTIONS).toContain('one');
    // Sort the values, because key order depends on random lease IDs.
    const candidates = async () =>
      (await runOk(server, 'get', '/mayor', '--prefix', '--print-value-only')).split('\n').sort();
    await expect.poll(candidates, POLL_OPTIONS).toEqual(['', 'one', 'two']);
    expect(second.said()).toBe('');
    await first.interrupt();
    await expect.poll(() => second.said(), POLL_OPTIONS).toMatch(/^\/mayor\/[0-9a-f]+\ntwo\n/);
    await expect.poll(() => listener.said(), POLL_OPTIONS).toContain('two');
    await second.interrupt();
    await listener.interrupt();
  });
});

describe.skipIf(etcdctl === '' || !SHOULD_CHECK_PERF)('etcdctl check perf', () => {
  it.each(['s', 'm'])('runs load %s to completion and removes its keys', async (load) => {
    const server = await start('roster');
    const { stdout, stderr } = await run(
      server,
      ['check', 'perf', `--load=${load}`, '--auto-compact', '--auto-defrag'],
      200_000,
    );
    console.log(stdout.split('\r').at(-1)!.trim());
    expect(stdout + stderr).toMatch(/Throughput/);
    expect(stdout).toMatch(/Compacting with revision \d+/);
    expect(await runOk(server, 'get', '/etcdctl-check-perf/', '--prefix', '--limit=1', '-w', 'json')).not.toContain(
      'count',
    );
  });
});
