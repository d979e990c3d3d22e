import { EventEmitter } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { Client } from '../../../client/index.ts';
import { runRegistrator } from '../../../registrator/cli/cli.ts';
import { freePort } from '../../support/ports.ts';
import { createRecordingLog, type RunningStore, readContents, startStore } from '../store.ts';
import { eventually } from '../wait.ts';

async function captureUsageError(...argv: string[]): Promise<string> {
  let text = '';
  const write = (part: string): void => {
    text += part;
  };
  expect(await runRegistrator(argv, { env: {}, write, writeError: write, signals: new EventEmitter() })).toBe(2);
  return text;
}

describe('usage errors', () => {
  it.each([
    [['--no-such-flag'], /unknown option '--no-such-flag'/],
    [['--ttl', '0'], /--ttl.*Expected an integer from 1 to 86400/],
    [['--ttl', '1.5'], /Expected an integer/],
    [['--ip', 'host'], /Expected an IPv4 or IPv6 address/],
    [['--hostname', 'a:b'], /Expected a name without/],
    [['--endpoints', ','], /Expected at least one host:port/],
    [['--no-docker', '--endpoints', 'a:b:c'], /a:b:c/],
    [['exec', '--port', '1', '--endpoints', '://', '--', 'true'], /:\/\//],
    [['--deregister', 'never'], /Allowed choices are always, on-success/],
    [['--docker', 'npipe://x'], /invalid Docker address "npipe:\/\/x"/],
    [['exec'], /missing required argument 'command'/],
    [['exec', '--port', '65536', '--', 'true'], /Expected an integer from 0 to 65535/],
    [['exec', '--', 'true'], /no port specified: set --port or the PORT environment variable/],
    [['exec', '--port', '1', '--check-http', 'up', '--', 'true'], /Expected a path, such as/],
    [['exec', '--port', '1', '--check-grpc', '--check-interval', '5', '--', 'true'], /Expected at least 100ms/],
    [
      ['exec', '--port', '1', '--check-timeout', '2s', '--', 'true'],
      /require --check-http, --check-grpc or --check-cmd/,
    ],
    [['exec', '--port', '1', '--check-cmd', ' ', '--', 'true'], /Expected a command/],
    [['exec', '--port', '1', '--attr', 'x', '--', 'true'], /Expected key=value/],
  ])('rejects %j with an explanation and exit status 2', async (argv, message) => {
    expect(await captureUsageError(...argv)).toMatch(message);
  });

  it('rejects DOCKER_TLS_VERIFY without readable certificates', async () => {
    let text = '';
    const status = await runRegistrator(['--docker', 'tcp://127.0.0.1:2376'], {
      env: { DOCKER_TLS_VERIFY: '1', DOCKER_CERT_PATH: '/no/such/folder' },
      writeError: (part) => {
        text += part;
      },
    });
    expect(status).toBe(2);
    expect(text).toMatch(
      /^error: cannot read a certificate for the Docker engine: .*\/no\/such\/folder\/ca\.pem.*; set DOCKER_CERT_PATH/,
    );
  });

  it('names an invalid environment variable in the error', async () => {
    let text = '';
    const writeError = (part: string): void => {
      text += part;
    };
    expect(await runRegistrator([], { env: { ETCDCTL_ENDPOINTS: ' , ' }, writeError })).toBe(2);
    expect(text).toBe('error: ETCDCTL_ENDPOINTS: expected at least one host:port\n');
  });

  it('--help exits with status 0', async () => {
    let text = '';
    const write = (part: string): void => {
      text += part;
    };
    expect(await runRegistrator(['--help'], { env: {}, write })).toBe(0);
    expect(text).toMatch(/--endpoints.*--prefix.*--files/s);
  });
});

describe('against a running store', () => {
  let store: RunningStore;
  let client: Client;
  let directory: string;

  beforeAll(async () => {
    store = await startStore();
    client = new Client({ endpoints: [store.endpoint] });
    directory = await mkdtemp(join(tmpdir(), 'roster-cli-'));
  });
  afterAll(async () => {
    client?.close();
    await store?.stop();
    if (directory !== undefined) await rm(directory, { recursive: true, force: true });
  });
  const readPairs = async (): Promise<Record<string, string>> =>
    Object.fromEntries(
      Object.entries((await readContents(client, '/')).pairs).filter(
        ([key]) => !/^\/_roster\/(?:holds|nodes)\//.test(key),
      ),
    );

  it('the agent leaves its instances registered on SIGTERM, unless its host is shutting down', async () => {
    await writeFile(join(directory, 'db.toml'), '[[service]]\nname = "db"\nport = 5432\n');
    const signals = new EventEmitter();
    const changes: string[] = [];
    const [ready, drained] = [vi.fn(), vi.fn()];
    const start = () =>
      runRegistrator(
        [
          '--no-docker',
          '--files',
          directory,
          '--prefix',
          'site/',
          '--hostname',
          'h1',
          '--ip',
          '10.0.0.9',
          '--ttl',
          '120',
        ],
        {
          env: { ETCDCTL_ENDPOINTS: store.endpoint },
          signals,
          log: createRecordingLog(),
          onChange: ({ kind, key }) => void changes.push(`${kind} ${key}`),
          onReady: ready,
          onDrained: drained,
        },
      );
    const first = start();
    await eventually('registered', () => ready.mock.calls.length === 1);
    // Service managers send SIGHUP to request a reload.
    expect(signals.emit('SIGHUP')).toBe(true);
    signals.emit('SIGTERM');
    expect(await first).toBe(0);
    expect(await readPairs()).toEqual({ '/site/db/h1:db:5432': '10.0.0.9:5432' });
    expect(changes).toEqual(['up /site/db/h1:db:5432']);

    const second = start();
    await eventually('adopted', () => ready.mock.calls.length === 2);
    signals.emit('SIGPWR');
    await eventually('drained', () => drained.mock.calls.length === 1);
    expect(await readPairs()).toEqual({});
    signals.emit('SIGTERM');
    expect(await second).toBe(0);
    expect(changes.at(-1)).toBe('down /site/db/h1:db:5432');
    expect(signals.eventNames()).toEqual([]);
  });

  it("exec accepts shared flags before and after the subcommand, reads PORT, and returns the command's exit status", async () => {
    const port = await freePort();
    const script = `process.on('SIGTERM', () => process.exit(9));
      require('node:net').createServer().listen(Number(process.env.PORT), '127.0.0.1')`;
    const signals = new EventEmitter();
    const status = runRegistrator(
      ['--endpoints', store.endpoint, '--prefix', '/outer', '--hostname', 'h1', 'exec', '--prefix', '/inner'].concat([
        '--name',
        'app',
        '--ip',
        '127.0.0.1',
        '--',
        process.execPath,
        '-e',
        script,
      ]),
      { env: { PORT: String(port) }, signals, log: createRecordingLog(), stdio: 'ignore' },
    );
    await eventually('registered', async () => Object.keys(await readPairs()).length === 1);
    expect(await readPairs()).toEqual({ [`/inner/app/h1:app:${port}`]: `127.0.0.1:${port}` });
    signals.emit('SIGTERM');
    expect(await status).toBe(9);
    expect(await readPairs()).toEqual({});
  });

  it('exec --port 0 gives each instance a free port', async () => {
    const signals = new EventEmitter();
    const script = "require('node:net').createServer().listen(Number(process.env.PORT), '127.0.0.1')";
    const args = ['exec', '--endpoints', store.endpoint, '--hostname', 'h1', '--ip', '127.0.0.1', '--name', 'app'];
    const context = { env: {}, signals, log: createRecordingLog(), stdio: 'ignore' } as const;
    const instances = [1, 2].map(() =>
      runRegistrator([...args, '--port', '0', '--', process.execPath, '-e', script], context),
    );
    const addresses = async () => Object.entries((await readContents(client, '/services/')).pairs);
    await eventually('both are registered', async () => (await addresses()).length === 2);
    for (const [key, address] of await addresses()) {
      expect(address).toBe(`127.0.0.1:${key.replace('/services/app/h1:app:', '')}`);
    }
    signals.emit('SIGTERM');
    await Promise.all(instances);
  });
});
