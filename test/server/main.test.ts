import { spawn } from 'node:child_process';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../client/etcd/client.ts';
import { TestProcess } from '../e2e/discovery/harness.ts';
import { freePort } from '../support/ports.ts';
import { rosterMain, startRoster } from '../support/roster.ts';

/** Runs `roster` until it exits. */
function runRoster(args: readonly string[], env: Record<string, string> = {}) {
  return new Promise<{ code: number | null; stdout: string; stderr: string }>((resolve, reject) => {
    const child = spawn(process.execPath, [rosterMain, ...args], { env: { ...process.env, ...env } });
    let stdout = '';
    let stderr = '';
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      stdout += text;
    });
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      stderr += text;
    });
    child.once('error', reject);
    child.once('close', (code) => resolve({ code, stdout, stderr }));
  });
}

describe('runRoster', () => {
  it('prints the package version', async () => {
    const { version } = JSON.parse(await readFile(new URL('../../package.json', import.meta.url), 'utf8')) as {
      version: string;
    };
    const { code, stdout } = await runRoster(['version']);
    expect({ code, first: stdout.split('\n')[0] }).toEqual({ code: 0, first: `roster ${version}` });
  });

  it("prints a command's help for help COMMAND", async () => {
    expect(await runRoster(['help', 'serve'])).toEqual(await runRoster(['serve', '--help']));
    expect(await runRoster(['help', 'sevre'])).toHaveProperty('code', 2);
  });

  it.each([
    [['serve', '--nmae', 'x'], 'unknown flag --nmae: did you mean --name?'],
    [['serve', '--max-txn-ops', 'many'], 'invalid value "many" for flag --max-txn-ops'],
    [['--initial-cluster-state', 'old'], 'must be one of new, existing'],
    [['sevre'], 'unknown command "sevre"'],
    [['dev', '--fast'], 'roster dev takes no arguments'],
  ])('rejects %j with an explanation and exit status 2', async (args, message) => {
    const { code, stderr } = await runRoster(args);
    expect(stderr).toContain(message);
    expect(code).toBe(2);
  });

  it('names an invalid ETCD_* variable in the error', async () => {
    const { code, stderr } = await runRoster(['serve'], { ETCD_HEARTBEAT_INTERVAL: '-5' });
    expect(stderr).toContain('environment variable ETCD_HEARTBEAT_INTERVAL');
    expect(code).toBe(2);
  });

  it.each(['dev', 'registrator'])('%s --help prints its usage', async (command) => {
    const { code, stdout } = await runRoster([command, '--help']);
    expect({ code, stdout }).toEqual({
      code: 0,
      stdout: expect.stringMatching(new RegExp(`^usage: roster ${command}`, 'i')),
    });
  });

  it('prints a one-line error when dev cannot create its data directory', async () => {
    const { code, stderr } = await runRoster(['dev'], { TMPDIR: '/nonexistent' });
    expect({ code, stderr }).toEqual({
      code: 1,
      stderr: expect.stringMatching(
        /^roster: cannot create a directory in \/nonexistent: ENOENT.*; set TMPDIR to a writable directory\n$/,
      ),
    });
  });

  it.each(['serve --help', 'registrator --help', 'confd --help', 'help'])(
    '%s exits quietly when stdout is closed',
    async (command) => {
      const child = spawn(process.execPath, [rosterMain, ...command.split(' ')]);
      child.stdout.destroy();
      let stderr = '';
      child.stderr.setEncoding('utf8').on('data', (text: string) => {
        stderr += text;
      });
      const code = await new Promise((resolve) => child.once('close', resolve));
      expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
    },
  );

  it("warns about a comment in another program's variable", async () => {
    const { stderr } = await runRoster(['version'], { CONFD_NODE_NAME: 'a # checked', OTHER: 'a # b' });
    expect(stderr).toMatch(/^roster: CONFD_NODE_NAME contains " #".*\n$/);
  });

  it('serve --help lists the flags', async () => {
    const { code, stdout } = await runRoster(['serve', '--help']);
    expect(code).toBe(0);
    expect(stdout).toContain("--listen-client-urls 'http://localhost:2379'");
  });
});

describe('long-running commands', () => {
  let directory: string;
  let unreachable: string;
  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'roster-stop-'));
    await Promise.all(['conf.d', 'templates', 'services'].map((name) => mkdir(join(directory, name))));
    await writeFile(
      join(directory, 'conf.d', 'a.toml'),
      `[template]\nsrc = "a"\ndest = "${join(directory, 'out')}"\nkeys = ["/a"]\n`,
    );
    await writeFile(join(directory, 'templates', 'a'), '');
    unreachable = `127.0.0.1:${await freePort()}`;
  });
  afterAll(() => rm(directory, { recursive: true, force: true }));

  // These commands have the most pending work at shutdown when the store is unreachable.
  it.each([
    ['confd', () => ['--watch', '--confdir', directory, '--node', unreachable], 'renderer is stale'],
    ['confd', () => ['--interval', '600', '--confdir', directory, '--node', unreachable], 'cannot list the keys'],
    [
      'registrator',
      () => ['--no-docker', '--files', join(directory, 'services'), '--endpoints', unreachable],
      'started',
    ],
    ['gateway', () => ['start', '--listen-addr', '127.0.0.1:0', '--endpoints', unreachable], 'accepting connections'],
    ['grpc-proxy', () => ['start', '--listen-addr', '127.0.0.1:0', '--endpoints', unreachable], 'serving clients'],
  ])('%s exits with status 0 on SIGTERM', async (command, args, started) => {
    const actor = new TestProcess(process.execPath, [rosterMain, command, ...args()]);
    actor.child.stdout!.resume();
    try {
      await actor.waitForLog(started);
      await actor.kill('SIGTERM');
      expect(await actor.exited, actor.stderr).toBe(0);
    } finally {
      await actor.kill('SIGKILL');
    }
  });
});

describe('roster serve', () => {
  let directory: string;
  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'roster-main-'));
  });
  afterAll(() => rm(directory, { recursive: true, force: true }));

  it('fails if the client port is in use', async () => {
    const store = await startRoster();
    try {
      const url = `http://${store.endpoint}`;
      const other = join(directory, 'other');
      const taken = await runRoster([
        'serve',
        '--data-dir',
        other,
        '--listen-client-urls',
        url,
        '--advertise-client-urls',
        url,
      ]);
      expect(taken.stderr).toContain(`cannot listen on ${url}`);
      expect(taken.code).toBe(1);
    } finally {
      await store.stop();
    }
  });

  it('fails if the peer port is in use', async () => {
    const peer = `http://127.0.0.1:${await freePort()}`;
    const store = await startRoster(['--listen-peer-urls', peer]);
    try {
      const client = `http://127.0.0.1:${await freePort()}`;
      const taken = await runRoster([
        'serve',
        '--data-dir',
        join(directory, 'peer'),
        '--listen-peer-urls',
        peer,
        '--listen-client-urls',
        client,
        '--advertise-client-urls',
        client,
      ]);
      expect(taken.stderr).toContain(`cannot listen for peers on ${peer}`);
      expect(taken.code).toBe(1);
    } finally {
      await store.stop();
    }
  });

  it('rejects a data directory that is a file', async () => {
    await writeFile(join(directory, 'file'), '');
    const file = await runRoster(['serve', '--data-dir', join(directory, 'file')]);
    expect(file.stderr).toContain('not a directory');
    expect(file.code).toBe(1);
  });

  it('fails immediately with --force-new-cluster if the data directory is in use', async () => {
    const store = await startRoster();
    try {
      const used = await runRoster(['serve', '--data-dir', store.dataDir, '--force-new-cluster']);
      expect(used.stderr).toContain(`in use by process ${store.pid}`);
      expect(used.code).toBe(1);
    } finally {
      await store.stop();
    }
  });

  it('shuts down cleanly on SIGTERM, closing open streams and preserving all data', async () => {
    const store = await startRoster(['--log-level', 'info']);
    const client = new Client({ endpoints: [store.endpoint] });
    try {
      const watch = client.watch('/s/', { prefix: true });
      const first = watch.next();
      const lease = await client.leaseGrant(600);
      await client.put('/s/a', '1', { lease: lease.ID });
      expect((await first).value).toMatchObject({ kind: 'events' });
      // An idle HTTP/1.1 keep-alive connection, which fetch leaves open, must not delay shutdown.
      expect(await (await fetch(`http://${store.endpoint}/version`)).json()).toHaveProperty('etcdserver');
      expect(await store.terminate()).toBe(0);
      expect(store.log).toContain('"msg":"stopped"');
      await store.start();
      expect(await client.get('/s/a')).toMatchObject({ lease: lease.ID, version: 1 });
      const resumed = watch.next();
      await client.put('/s/b', '2');
      expect((await resumed).value).toMatchObject({ kind: 'events', revision: 3 });
      await watch.return?.();
    } finally {
      client.close();
      await store.stop();
    }
  });

  it('preserves a lease across a kill and expires it after a full TTL', async () => {
    const store = await startRoster();
    const client = new Client({ endpoints: [store.endpoint] });
    try {
      const { ID } = await client.leaseGrant(2);
      await client.put('/short', 'x', { lease: ID });
      await store.kill();
      await store.start();
      expect(await client.get('/short'), 'a restart never shortens a lease').toBeDefined();
      await expect.poll(() => client.get('/short'), { timeout: 15_000 }).toBeUndefined();
    } finally {
      client.close();
      await store.stop();
    }
  });

  it('listens on every configured client URL', async () => {
    const second = `http://127.0.0.1:${await freePort()}`;
    const first = `http://127.0.0.1:${await freePort()}`;
    const both = `${first},${second}`;
    const child = spawn(
      process.execPath,
      [rosterMain, 'serve', '--data-dir', join(directory, 'two'), '--listen-client-urls', both].concat([
        '--advertise-client-urls',
        both,
      ]),
      { stdio: 'ignore' },
    );
    try {
      for (const url of [first, second]) {
        await expect
          .poll(
            () =>
              fetch(`${url}/health`).then(
                (response) => response.ok,
                () => false,
              ),
            { timeout: 15_000 },
          )
          .toBe(true);
      }
    } finally {
      child.kill('SIGKILL');
    }
  });
});
