import { EventEmitter } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { Client } from '../../../client/index.ts';
import type { Updater } from '../../../exec/config/updater.ts';
import { type ExecOptions, runExec } from '../../../registrator/agent/command-agent.ts';
import { SHUTDOWN_FLUSH_TIMEOUT_MS } from '../../../registrator/agent/release-wait.ts';
import { parseLayout } from '../../../registrator/layouts/layouts.ts';
import { freePort } from '../../support/ports.ts';
import { createRecordingLog, type RunningStore, readContents, recordEvents, startRelay, startStore } from '../store.ts';
import { eventually } from '../wait.ts';

/** Listens on $PORT after `delay` ms, logs each event with a timestamp to a file, and exits on SIGTERM or SIGINT. */
const SERVER_SCRIPT = `
  const [, file, delay, code] = process.argv;
  const note = (text) => require('node:fs').appendFileSync(file, text + ' ' + Date.now() + '\\n');
  for (const name of ['SIGHUP', 'SIGUSR2']) process.on(name, () => note(name));
  for (const name of ['SIGTERM', 'SIGINT']) process.on(name, () => { note(name); process.exit(Number(code)); });
  note('started');
  setTimeout(() => {
    const server = require('node:net').createServer((socket) => socket.on('data', () => process.exit(7)));
    server.listen(Number(process.env.PORT), '127.0.0.1', () => note('listening'));
  }, Number(delay));
  setInterval(() => {}, 1000);
`;

const LOOPBACK = [{ kind: 'ip', ip: '127.0.0.1' }] as const;
const createLayouts = (prefix: string) => [parseLayout(`address:${prefix}`)];

const isListening = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1', () => resolve(true));
    socket.on('error', () => resolve(false)).on('connect', () => socket.destroy());
  });

describe('a wrapped command', () => {
  let store: RunningStore;
  let client: Client;
  let directory: string;
  let eventFile: string;
  let port: number;
  let prefix: string;
  let round = 0;
  let signals: EventEmitter;
  let log: ReturnType<typeof createRecordingLog>;
  let running: Promise<number> | undefined;
  const stop = new AbortController();
  let readyCalls = 0;

  beforeAll(async () => {
    store = await startStore();
    client = new Client({ endpoints: [store.endpoint] });
    // Used by the shell commands below.
    process.env.SERVER = SERVER_SCRIPT;
    directory = await mkdtemp(join(tmpdir(), 'roster-exec-'));
  });
  afterAll(async () => {
    delete process.env.SERVER;
    stop.abort();
    client?.close();
    await store?.stop();
    if (directory !== undefined) await rm(directory, { recursive: true, force: true });
  });
  beforeEach(async () => {
    prefix = `/test-${round++}`;
    eventFile = join(directory, `notes-${round}`);
    port = await freePort();
    signals = new EventEmitter();
    log = createRecordingLog();
    running = undefined;
    readyCalls = 0;
  });
  afterEach(async () => {
    // A test that fails halfway must not leave its child process running.
    for (const name of ['SIGTERM', 'SIGINT', 'SIGQUIT']) signals.emit(name);
    await running;
  });

  function exec(
    overrides: Partial<ExecOptions> = {},
    args: { delay?: number; code?: number } = {},
    agentClient = client,
  ) {
    const command = [
      process.execPath,
      '-e',
      SERVER_SCRIPT,
      eventFile,
      String(args.delay ?? 0),
      String(args.code ?? 0),
    ] as const;
    running = runExec(
      {
        command: [...command],
        port,
        hostname: 'h1',
        layouts: createLayouts(prefix),
        name: 'app',
        address: LOOPBACK,
        ...overrides,
      },
      {
        client: agentClient,
        log,
        signals,
        stdio: 'ignore',
        onReady: () => {
          readyCalls++;
        },
      },
    );
    return running;
  }
  const readPairs = async (): Promise<Record<string, string>> => (await readContents(client, prefix)).pairs;
  const waitForRegistration = () => eventually('registered', async () => Object.keys(await readPairs()).length === 1);
  const readEvents = async (): Promise<string[]> =>
    (await readFile(eventFile, 'utf8').catch(() => '')).split('\n').filter(Boolean);

  it.each([
    ['is registered', LOOPBACK],
    ['has no address to register', [{ kind: 'interface', name: 'missing0' }]],
  ] as const)('reports a port that closes as unhealthy if it %s', async (_name, address) => {
    const script = `
      const server = require('node:net').createServer((socket) => socket.end());
      server.listen(Number(process.env.PORT), '127.0.0.1');
      process.on('SIGUSR2', () => server.close());
      setInterval(() => {}, 1000);`;
    const results: boolean[] = [];
    const ignore = () => {};
    const updater = {
      start: ignore,
      stop: ignore,
      close: ignore,
      onStarted: ignore,
      onDrained: ignore,
      environment: { PORT: String(port) },
      onHealthResult: (isHealthy: boolean) => results.push(isHealthy),
    } as unknown as Updater;
    running = runExec(
      { command: [process.execPath, '-e', script], port, hostname: 'h1', layouts: createLayouts(prefix), address },
      { client, log, signals, stdio: 'ignore', updater },
    );
    await eventually('healthy', async () => results.length > 0);
    signals.emit('SIGUSR2');
    await eventually('unhealthy', async () => results.length > 1);
    expect(results).toEqual([true, false]);
  });

  it('is registered only while it listens on its port', async () => {
    const script = `
      const server = require('node:net').createServer((socket) => socket.end());
      const toggle = () => (server.listening ? server.close() : server.listen(Number(process.env.PORT), '127.0.0.1'));
      process.on('SIGUSR2', toggle);
      toggle();
      setInterval(() => {}, 1000);
    `;
    void exec({ command: [process.execPath, '-e', script] });
    const waitForKeys = (count: number) =>
      eventually(`${count} keys`, async () => Object.keys(await readPairs()).length === count);
    await waitForKeys(1);
    for (const count of [0, 1]) {
      signals.emit('SIGUSR2');
      await waitForKeys(count);
    }
  });

  it('is registered only once it is listening', async () => {
    const events = await recordEvents(client, prefix, stop.signal);
    const code = exec({ attrs: { zone: 'a' } }, { delay: 300, code: 3 });
    await waitForRegistration();
    expect((await readEvents())[1]).toMatch(/^listening/);
    expect(await readPairs()).toEqual({ [`${prefix}/app/h1:app:${port}`]: `127.0.0.1:${port}` });
    signals.emit('SIGTERM');
    expect(await code).toBe(3);
    await eventually('two events', () => events.length === 2);
    expect(events[1]).toBe(`delete ${prefix}/app/h1:app:${port}`);
  });

  it('is deregistered while it hangs, if it has a health check', async () => {
    const script = `let hangs = false;
      process.on('SIGUSR2', () => (hangs = !hangs));
      require('node:http').createServer((_, response) => hangs || response.end()).listen(process.env.PORT, '127.0.0.1');`;
    void exec({ command: [process.execPath, '-e', script], checks: [{ http: '/', interval: 100, timeout: 1_000 }] });
    await waitForRegistration();
    signals.emit('SIGUSR2');
    await eventually('deregistered', async () => Object.keys(await readPairs()).length === 0);
    await expect(isListening(port)).resolves.toBe(true);
    signals.emit('SIGUSR2');
    await waitForRegistration();
  });

  it.each(['address', 'json'])('is ready only once it is registered as healthy in the %s layout', async (layout) => {
    const script = `let status = 503;
      process.on('SIGUSR2', () => (status = 200));
      require('node:http').createServer((_, response) => {
        require('node:fs').appendFileSync(process.argv[1], 'probe\\n');
        response.writeHead(status).end();
      }).listen(process.env.PORT, '127.0.0.1');`;
    const layouts = [parseLayout(`${layout}:${prefix}`)];
    void exec({
      command: [process.execPath, '-e', script, eventFile],
      layouts,
      checks: [{ http: '/', interval: 100 }],
    });
    await eventually('several failed probes', async () => (await readEvents()).length >= 8);
    expect(readyCalls).toBe(0);
    signals.emit('SIGUSR2');
    await eventually('ready', () => readyCalls === 1);
    expect(Object.values(await readPairs())).toEqual([expect.stringMatching(/^127|"state":"up"/)]);
  });

  it('is deregistered and drained before it receives the stop signal', async () => {
    const events = await recordEvents(client, prefix, stop.signal);
    const code = exec({ drainMs: 300 });
    await waitForRegistration();
    signals.emit('SIGTERM');
    await eventually('off the roster', () => events.length === 2);
    const deregisteredAt = Date.now();
    expect(await readEvents()).toHaveLength(2);
    expect(await code).toBe(0);
    const termAt = Number((await readEvents())[2]!.split(' ')[1]);
    expect(termAt).toBeGreaterThan(deregisteredAt);
  });

  it('receives a second stop signal without waiting for the drain time', async () => {
    const code = exec({ drainMs: 3_600_000 });
    await waitForRegistration();
    signals.emit('SIGTERM');
    await eventually('off the roster', async () => Object.keys(await readPairs()).length === 0);
    signals.emit('SIGINT');
    expect(await code).toBe(0);
    expect((await readEvents())[2]).toMatch(/^SIGINT/);
  });

  it("has signals forwarded to its shell's child processes, leaving none behind", async () => {
    const script = `${process.execPath} -e "$SERVER" ${eventFile} 0 0; echo ended`;
    const code = exec({ command: ['/bin/sh', '-c', script] });
    await waitForRegistration();
    signals.emit('SIGINT');
    await code;
    expect((await readEvents())[2]).toMatch(/^SIGINT/);
    await expect(isListening(port)).resolves.toBe(false);
  });

  it('has its leftover processes stopped when it exits', async () => {
    const script = `${process.execPath} -e "$SERVER" ${eventFile} 0 0 & while [ ! -s ${eventFile}.end ]; do sleep 0.05; done; exit 6`;
    const code = exec({ command: ['/bin/sh', '-c', script] });
    await waitForRegistration();
    await writeFile(`${eventFile}.end`, 'now');
    expect(await code).toBe(6);
    expect((await readEvents())[2]).toMatch(/^SIGTERM/);
  });

  it('is killed after repeated signals or a timeout if it ignores the stop signal', async () => {
    const ignoreSignals = "for (const name of ['SIGINT', 'SIGTERM']) process.on(name, () => {});";
    const script = `${ignoreSignals} require('node:net').createServer().listen(process.env.PORT, '127.0.0.1')`;
    const first = exec({ command: [process.execPath, '-e', script] });
    await waitForRegistration();
    signals.emit('SIGINT');
    await eventually('off the roster', async () => Object.keys(await readPairs()).length === 0);
    signals.emit('SIGTERM');
    signals.emit('SIGINT');
    expect(await first).toBe(137);
    const second = exec({ command: [process.execPath, '-e', script], killAfterMs: 50 });
    await waitForRegistration();
    signals.emit('SIGTERM');
    expect(await second).toBe(137);
  });

  it('receives other signals immediately and stays registered', async () => {
    const code = exec();
    await waitForRegistration();
    signals.emit('SIGHUP');
    signals.emit('SIGUSR2');
    await eventually('both', async () => (await readEvents()).length === 4);
    expect(Object.keys(await readPairs())).toHaveLength(1);
    signals.emit('SIGTERM');
    expect(await code).toBe(0);
  });

  it('is deregistered when it exits on its own, and its exit status is returned', async () => {
    const code = exec();
    await waitForRegistration();
    connect(port, '127.0.0.1')
      .on('error', () => {})
      .end('end');
    expect(await code).toBe(7);
    expect(await readPairs()).toEqual({});
  });

  it('exits with status 128 + n when killed by signal n', async () => {
    running = runExec(
      { command: ['/bin/sh', '-c', 'kill -9 $$'], port, hostname: 'h1', layouts: createLayouts(prefix) },
      { client, log, signals, stdio: 'ignore' },
    );
    expect(await running).toBe(137);
  });

  it.each([
    ['no-such-command-anywhere', 127],
    ['/etc/passwd', 126],
  ])('fails to start %s with exit status %i', async (command, status) => {
    running = runExec(
      { command: [command], port, hostname: 'h1', layouts: createLayouts(prefix) },
      { client, log, signals, stdio: 'ignore' },
    );
    expect(await running).toBe(status);
    expect(log.lines).toContain('error cannot start the command');
  });

  it('receives a stop signal immediately if it is not listening yet', async () => {
    const code = exec({ drainMs: 3_600_000 }, { delay: 3_600_000, code: 4 });
    await eventually('started', async () => (await readEvents()).length === 1);
    signals.emit('SIGTERM');
    expect(await code).toBe(4);
  });

  it('is stopped within a timeout even if the cluster is unreachable', async () => {
    const relay = await startRelay(store.endpoint);
    const proxiedClient = new Client({ endpoints: [relay.endpoint] });
    try {
      const code = exec({}, { code: 5 }, proxiedClient);
      await waitForRegistration();
      relay.cut();
      signals.emit('SIGTERM');
      expect(await code).toBe(5);
      expect(log.lines).toContain(
        `warn no response from the cluster within ${SHUTDOWN_FLUSH_TIMEOUT_MS} ms; stopping anyway`,
      );
    } finally {
      proxiedClient.close();
      await relay.close();
    }
  });
});
