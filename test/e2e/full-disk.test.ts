import { type ChildProcess, spawn } from 'node:child_process';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, type TestContext } from 'vitest';
import { Client } from '../../client/etcd/client.ts';
import { RosterError } from '../../core/errors.ts';
import { rosterctl } from '../ctl/run-ctl.ts';
import { requireNamespaces, SmallDisk } from '../support/namespaces.ts';
import { freePort } from '../support/ports.ts';
import { rosterMain } from '../support/roster.ts';
import { SOAK_ONLY } from '../support/tier.ts';

const TIMEOUT_MS = 120_000;
const BALLAST = 'ballast';
const VALUE = Buffer.alloc(1_000_000, 'v');

let directory: string;
let disk: SmallDisk | undefined;
let server: ChildProcess | undefined;
let client: Client | undefined;
beforeEach(() => {
  directory = fs.mkdtempSync(join(tmpdir(), 'roster-full-'));
});
afterEach(async () => {
  client?.close();
  if (server?.exitCode === null && server.signalCode === null) {
    const exited = new Promise((resolve) => server!.once('exit', resolve));
    server.kill('SIGKILL');
    await exited;
  }
  await disk?.close();
  fs.rmSync(directory, { recursive: true, force: true });
});

/** A member whose files are on the small disk, and a client that counts its acknowledged writes. */
class Member {
  readonly endpoint: string;
  readonly store: Client;
  log = '';
  acknowledged = 0;
  readonly #command: readonly string[];
  #exited: Promise<unknown> | undefined;

  constructor(smallDisk: SmallDisk, endpoint: string, flags: readonly string[]) {
    this.endpoint = endpoint;
    this.store = new Client({ endpoints: [endpoint] });
    client = this.store;
    const url = `http://${endpoint}`;
    const urls = [
      '--listen-client-urls',
      url,
      '--advertise-client-urls',
      url,
      '--listen-peer-urls',
      'http://127.0.0.1:0',
    ];
    this.#command = [...smallDisk.enterCommand, process.execPath, rosterMain, 'serve', ...urls, ...flags];
  }

  async start(): Promise<void> {
    this.log = '';
    const child = spawn(this.#command[0]!, this.#command.slice(1), { stdio: ['ignore', 'ignore', 'pipe'] });
    server = child;
    this.#exited = new Promise((resolve) => child.once('close', (code, signal) => resolve(code ?? signal)));
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      this.log += text;
    });
    await expect.poll(() => this.log, { timeout: TIMEOUT_MS }).toContain('serving clients');
  }

  async stop(): Promise<void> {
    server!.kill('SIGTERM');
    expect(await this.#exited).toBe(0);
  }

  /** Returns 'ok' or the error code. */
  async put(): Promise<string> {
    const result = await toResultCode(this.store.put(`k${this.acknowledged}`, VALUE));
    if (result === 'ok') this.acknowledged++;
    return result;
  }

  async expectNoLostWrites(): Promise<void> {
    const { count } = await this.store.range({ key: 'k', range_end: 'l', count_only: true });
    expect(count).toBeGreaterThanOrEqual(this.acknowledged);
  }

  async fetchReadiness(): Promise<{ status: number; text: string }> {
    const response = await fetch(`http://${this.endpoint}/readyz`);
    return { status: response.status, text: await response.text() };
  }

  putUntil(result: string): Promise<void> {
    return expect.poll(() => this.put(), { timeout: TIMEOUT_MS, interval: 20 }).toBe(result);
  }
}

const toResultCode = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'ok',
    (error: unknown) => (error instanceof RosterError ? error.code : String(error)),
  );

async function startMember(context: TestContext, flags: (mountPoint: string) => readonly string[]): Promise<Member> {
  requireNamespaces(context, 'mount');
  disk = await SmallDisk.mount(directory, 240);
  const started = new Member(disk, `127.0.0.1:${await freePort()}`, flags(disk.mountPoint));
  await started.start();
  return started;
}

describe('a member whose disk is full', { timeout: 4 * TIMEOUT_MS }, () => {
  it('rejects writes, serves reads, and accepts writes again once space is freed', async (context) => {
    const node = await startMember(context, (mountPoint) => ['--data-dir', join(mountPoint, 'data')]);
    for (let i = 0; i < 10; i++) expect(await node.put()).toBe('ok');

    disk!.fill(BALLAST);
    await node.putUntil('NoSpace');
    await node.expectNoLostWrites();
    expect(await toResultCode(node.store.delete('k'))).toBe('ok');
    await expect.poll(() => node.log.match(/no space left on/g)).toHaveLength(1);
    await expect.poll(async () => (await node.store.alarms()).length, { timeout: TIMEOUT_MS }).toBe(1);
    expect(await node.fetchReadiness()).toEqual({ status: 503, text: expect.stringContaining('[-]disk_space failed') });
    expect((await rosterctl(['--endpoints', node.endpoint, 'doctor'])).stdout).toMatch(/^Error: .*the disk is full/m);

    fs.rmSync(join(disk!.path, BALLAST));
    await node.putUntil('ok');
    expect(await node.fetchReadiness()).toEqual({ status: 200, text: 'ok\n' });

    disk!.fill(BALLAST);
    await node.putUntil('NoSpace');
    await node.stop();
    await node.start();
    await node.expectNoLostWrites();
    await node.putUntil('NoSpace');
    fs.rmSync(join(disk!.path, BALLAST));
    await node.putUntil('ok');
    await node.expectNoLostWrites();
  });

  it('accepts writes again after keys are deleted and history is compacted', async (context) => {
    const node = await startMember(context, (mountPoint) => ['--data-dir', join(mountPoint, 'data')]);
    await node.putUntil('NoSpace');
    await node.expectNoLostWrites();
    await node.store.delete('k', { prefix: true });
    await node.store.compact((await node.store.getPrefix('none')).revision);
    node.acknowledged = 0;
    await node.putUntil('ok');
  });

  it('keeps writing to its existing log files when only the --wal-dir disk is full', SOAK_ONLY, async (context) => {
    const data = `${directory}-data`;
    try {
      const node = await startMember(context, (mountPoint) => [
        '--data-dir',
        data,
        '--wal-dir',
        join(mountPoint, 'wal'),
      ]);
      const logFiles = () => fs.readdirSync(join(disk!.path, 'wal')).filter((name) => name.endsWith('.wal'));
      await expect.poll(logFiles, { timeout: TIMEOUT_MS }).toHaveLength(2);
      disk!.fill(BALLAST);
      // Write more data than the existing log files can hold at one time.
      for (let i = 0; i < 200; i++) await node.putUntil('ok');
      await node.stop();
      await node.start();
      await node.expectNoLostWrites();
    } finally {
      fs.rmSync(data, { recursive: true, force: true });
    }
  });

  it('rejects writes when only the database disk is full', async (context) => {
    const log = `${directory}-log`;
    try {
      const node = await startMember(context, (mountPoint) => [
        '--data-dir',
        join(mountPoint, 'data'),
        '--wal-dir',
        log,
      ]);
      disk!.fill(BALLAST);
      await node.putUntil('NoSpace');
      fs.rmSync(join(disk!.path, BALLAST));
      await node.putUntil('ok');
      await node.expectNoLostWrites();
    } finally {
      fs.rmSync(log, { recursive: true, force: true });
    }
  });
});
