import { EventEmitter } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { Client } from '../../../client/index.ts';
import { type ExecOptions, FAREWELL_MS, runExec } from '../../../registrator/agent/command-agent.ts';
import { parseLayout } from '../../../registrator/layouts/layouts.ts';
import { freePort } from '../../support/ports.ts';
import { contents, type RunningStore, recordEvents, recordingLog, startRelay, startStore } from '../store.ts';
import { eventually } from '../wait.ts';

/** Listens on $PORT after `delay` ms, logs each event with a timestamp to a file, and exits on SIGTERM or SIGINT. */
const SERVER = `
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
const at = (prefix: string) => [parseLayout(`address:${prefix}`)];

const listens = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1', () => resolve(true));
    socket.on('error', () => resolve(false)).on('connect', () => socket.destroy());
  });

describe('a wrapped command', () => {
  let store: RunningStore;
  let client: Client;
  let folder: string;
  let notes: string;
  let port: number;
  let prefix: string;
  let round = 0;
  let signals: EventEmitter;
  let log: ReturnType<typeof recordingLog>;
  let running: Promise<number> | undefined;
  const stop = new AbortController();
  let readyCalls = 0;

  beforeAll(async () => {
    store = await startStore();
    client = new Client({ endpoints: [store.endpoint] });
    // Used by the shell commands below.
    process.env.SERVER = SERVER;
    folder = await mkdtemp(join(tmpdir(), 'roster-exec-'));
  });
  afterAll(async () => {
    delete process.env.SERVER;
    stop.abort();
    client?.close();
    await store?.stop();
    if (folder !== undefined) await rm(folder, { recursive: true, force: true });
  });
  beforeEach(async () => {
    prefix = `/test-${round++}`;
    notes = join(folder, `notes-${round}`);
    port = await freePort();
    signals = new EventEmitter();
    log = recordingLog();
    running = undefined;
    readyCalls = 0;
  });
  afterEach(async () => {
    // A test that fails halfway must not leave its child process running.
    for (const name of ['SIGTERM', 'SIGINT', 'SIGQUIT']) signals.emit(name);
    await running;
  });

  function exec(over: Partial<ExecOptions> = {}, args: { delay?: number; code?: number } = {}, through = client) {
    const command = [process.execPath, '-e', SERVER, notes, String(args.delay ?? 0), String(args.code ?? 0)] as const;
    running = runExec(
      { command: [...command], port, hostname: 'h1', layouts: at(prefix), name: 'app', address: LOOPBACK, ...over },
      { client: through, log, signals, stdio: 'ignore', onReady: () => void readyCalls++ },
    );
    return running;
  }
  const pairs = async (): Promise<Record<string, string>> => (await contents(client, prefix)).pairs;
  const registered = () => eventually('registered', async () => Object.keys(await pairs()).length === 1);
  const noted = async (): Promise<string[]> =>
    (await readFile(notes, 'utf8').catch(() => '')).split('\n').filter(Boolean);

  it('is registered only once it is listening', async () => {
    const events = await recordEvents(client, prefix, stop.signal);
    const code = exec({ attrs: { zone: 'a' } }, { delay: 300, code: 3 });
    await registered();
    expect((await noted())[1]).toMatch(/^listening/);
    expect(await pairs()).toEqual({ [`${prefix}/app/h1:app:${port}`]: `127.0.0.1:${port}` });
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
    await registered();
    signals.emit('SIGUSR2');
    await eventually('deregistered', async () => Object.keys(await pairs()).length === 0);
    await expect(listens(port)).resolves.toBe(true);
    signals.emit('SIGUSR2');
    await registered();
  });

  it.each(['address', 'json'])('is ready only once it is registered as healthy in the %s layout', async (layout) => {
    const script = `let status = 503;
      process.on('SIGUSR2', () => (status = 200));
      require('node:http').createServer((_, response) => {
        require('node:fs').appendFileSync(process.argv[1], 'probe\\n');
        response.writeHead(status).end();
      }).listen(process.env.PORT, '127.0.0.1');`;
    const layouts = [parseLayout(`${layout}:${prefix}`)];
    void exec({ command: [process.execPath, '-e', script, notes], layouts, checks: [{ http: '/', interval: 100 }] });
    await eventually('several failed probes', async () => (await noted()).length >= 8);
    expect(readyCalls).toBe(0);
    signals.emit('SIGUSR2');
    await eventually('ready', () => readyCalls === 1);
    expect(Object.values(await pairs())).toEqual([expect.stringMatching(/^127|"state":"up"/)]);
  });

  it('is deregistered and drained before it receives the stop signal', async () => {
    const events = await recordEvents(client, prefix, stop.signal);
    const code = exec({ drainMs: 300 });
    await registered();
    signals.emit('SIGTERM');
    await eventually('off the roster', () => events.length === 2);
    const offAt = Date.now();
    expect(await noted()).toHaveLength(2);
    expect(await code).toBe(0);
    const termAt = Number((await noted())[2]!.split(' ')[1]);
    expect(termAt).toBeGreaterThan(offAt);
  });

  it('receives a second stop signal without waiting for the drain time', async () => {
    const code = exec({ drainMs: 3_600_000 });
    await registered();
    signals.emit('SIGTERM');
    await eventually('off the roster', async () => Object.keys(await pairs()).length === 0);
    signals.emit('SIGINT');
    expect(await code).toBe(0);
    expect((await noted())[2]).toMatch(/^SIGINT/);
  });

  it("has signals forwarded to its shell's child processes, leaving none behind", async () => {
    const script = `${process.execPath} -e "$SERVER" ${notes} 0 0; echo ended`;
    const code = exec({ command: ['/bin/sh', '-c', script] });
    await registered();
    signals.emit('SIGINT');
    await code;
    expect((await noted())[2]).toMatch(/^SIGINT/);
    await expect(listens(port)).resolves.toBe(false);
  });

  it('has its leftover processes stopped when it exits', async () => {
    const script = `${process.execPath} -e "$SERVER" ${notes} 0 0 & while [ ! -s ${notes}.end ]; do sleep 0.05; done; exit 6`;
    const code = exec({ command: ['/bin/sh', '-c', script] });
    await registered();
    await writeFile(`${notes}.end`, 'now');
    expect(await code).toBe(6);
    expect((await noted())[2]).toMatch(/^SIGTERM/);
  });

  it('is killed after repeated signals or a timeout if it ignores the stop signal', async () => {
    const stubborn = "for (const name of ['SIGINT', 'SIGTERM']) process.on(name, () => {});";
    const script = `${stubborn} require('node:net').createServer().listen(process.env.PORT, '127.0.0.1')`;
    const first = exec({ command: [process.execPath, '-e', script] });
    await registered();
    signals.emit('SIGINT');
    await eventually('off the roster', async () => Object.keys(await pairs()).length === 0);
    signals.emit('SIGTERM');
    signals.emit('SIGINT');
    expect(await first).toBe(137);
    const second = exec({ command: [process.execPath, '-e', script], killAfterMs: 50 });
    await registered();
    signals.emit('SIGTERM');
    expect(await second).toBe(137);
  });

  it('receives other signals immediately and stays registered', async () => {
    const code = exec();
    await registered();
    signals.emit('SIGHUP');
    signals.emit('SIGUSR2');
    await eventually('both', async () => (await noted()).length === 4);
    expect(Object.keys(await pairs())).toHaveLength(1);
    signals.emit('SIGTERM');
    expect(await code).toBe(0);
  });

  it('is deregistered when it exits on its own, and its exit status is returned', async () => {
    const code = exec();
    await registered();
    connect(port, '127.0.0.1')
      .on('error', () => {})
      .end('end');
    expect(await code).toBe(7);
    expect(await pairs()).toEqual({});
  });

  it('exits with status 128 + n when killed by signal n', async () => {
    running = runExec(
      { command: ['/bin/sh', '-c', 'kill -9 $$'], port, hostname: 'h1', layouts: at(prefix) },
      { client, log, signals, stdio: 'ignore' },
    );
    expect(await running).toBe(137);
  });

  it.each([
    ['no-such-command-anywhere', 127],
    ['/etc/passwd', 126],
  ])('fails to start %s with exit status %i', async (command, status) => {
    running = runExec(
      { command: [command], port, hostname: 'h1', layouts: at(prefix) },
      { client, log, signals, stdio: 'ignore' },
    );
    expect(await running).toBe(status);
    expect(log.lines).toContain('error cannot start the command');
  });

  it('receives a stop signal immediately if it is not listening yet', async () => {
    const code = exec({ drainMs: 3_600_000 }, { delay: 3_600_000, code: 4 });
    await eventually('started', async () => (await noted()).length === 1);
    signals.emit('SIGTERM');
    expect(await code).toBe(4);
  });

  it('is stopped within a timeout even if the cluster is unreachable', async () => {
    const relay = await startRelay(store.endpoint);
    const far = new Client({ endpoints: [relay.endpoint] });
    try {
      const code = exec({}, { code: 5 }, far);
      await registered();
      relay.cut();
      signals.emit('SIGTERM');
      expect(await code).toBe(5);
      expect(log.lines).toContain(
        `warn no response from the cluster within ${FAREWELL_MS} ms; stopping the command anyway`,
      );
    } finally {
      far.close();
      await relay.close();
    }
  });
});
