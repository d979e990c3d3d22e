/**
 * Runs a store and a renderer that watches it as separate processes. Changes are made over plain HTTP, so all of the
 * store's gRPC traffic belongs to the renderer.
 */

import { type ChildProcess, spawn } from 'node:child_process';
import { watch } from 'node:fs';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { rpcs } from '../../core/rpc/table.ts';
import { steadyPort } from '../support/ports.ts';
import { readCpuSeconds, readMemory } from '../support/proc.ts';
import { ROSTER_MAIN } from '../support/programs.ts';
import { type ClusterUnderTest, startServers } from '../support/servers.ts';

/** Timeout for the renderer to become ready, or for a change to reach its file. */
const WAIT_TIMEOUT_MS = 120_000;
const POLL_MS = 10;
/** Number of puts per transaction when seeding the store. */
const PUTS_PER_TXN = 100;

const runningProcesses = new Set<ChildProcess>();
process.once('exit', () => {
  for (const child of runningProcesses) child.kill('SIGKILL');
});

export interface RenderSetupOptions {
  readonly keys: ReadonlyMap<string, string>;
  /** Templates, keyed by target name. */
  readonly templates: ReadonlyMap<string, string>;
  /** Additional flags for `roster confd`. */
  readonly flags?: readonly string[];
  /** The renderer's entry point. Defaults to the current build. */
  readonly main?: string;
  /** Resource fields to add or override. */
  readonly fields?: Readonly<Record<string, string>>;
}

/** The renderer's cumulative resource usage and activity since startup. */
export interface Totals {
  readonly cpuSeconds: number;
  /** Bytes sent from the store to the renderer. */
  readonly bytes: number;
  readonly renders: number;
  readonly writes: number;
  readonly reloads: number;
  /** Changes that the service applied without a reload. */
  readonly liveChanges: number;
  /** Total propagation delay in seconds, from each change until the service applied it. */
  readonly delaySeconds: number;
}

/** Scrapes the metrics at `url` and returns a function that sums a metric over all label sets. */
async function scrapeMetrics(url: string): Promise<(name: string) => number> {
  const text = await (await fetch(`${url}/metrics`)).text();
  return (name) => {
    const lines = text.matchAll(new RegExp(`^${name}(?:\\{[^}]*\\})? (\\S+)$`, 'gm'));
    return [...lines].reduce((sum, [, value]) => sum + Number(value), 0);
  };
}

export class RenderSetup {
  readonly #store: ClusterUnderTest;
  readonly #directory: string;
  readonly #renderer: ChildProcess;
  readonly #rendererUrl: string;
  /** Milliseconds from process start until every file was written. */
  readyMs = 0;

  private constructor(
    store: ClusterUnderTest,
    directory: string,
    port: number,
    main: string,
    flags: readonly string[],
  ) {
    this.#store = store;
    this.#directory = directory;
    this.#rendererUrl = `http://127.0.0.1:${port}`;
    const node = `127.0.0.1:${store.members[0]!.port}`;
    const args = [
      'confd',
      '--watch',
      '--confdir',
      directory,
      '--node',
      node,
      '--listen',
      `127.0.0.1:${port}`,
      '--interval',
      '3600',
    ];
    this.#renderer = spawn(process.execPath, [main, ...args, '--log-level', 'warn', ...flags], {
      stdio: ['ignore', 'ignore', 'inherit'],
    });
    runningProcesses.add(this.#renderer);
  }

  /** Seeds a new store, starts the renderer and waits until every file is written. */
  static async start({
    keys,
    templates,
    flags = [],
    main = ROSTER_MAIN,
    fields: extraFields = {},
  }: RenderSetupOptions): Promise<RenderSetup> {
    const store = await startServers('roster', 1);
    const directory = await mkdtemp(join(tmpdir(), 'roster-bench-render-'));
    try {
      for (const name of ['conf.d', 'templates', 'out', 'log']) await mkdir(join(directory, name));
      for (const [name, text] of templates) {
        await writeFile(join(directory, 'templates', `${name}.tmpl`), text);
        const fields = {
          src: `${name}.tmpl`,
          dest: join(directory, 'out', name),
          engine: 'go',
          reload_cmd: `echo >> ${join(directory, 'log', 'reloads')}`,
          ...extraFields,
        };
        const lines = Object.entries(fields).map(([field, value]) => `${field} = ${JSON.stringify(value)}\n`);
        await writeFile(join(directory, 'conf.d', `${name}.toml`), `[template]\nkeys = ["/svc"]\n${lines.join('')}`);
      }
      await seedStore(`http://127.0.0.1:${store.members[0]!.port}`, keys);
      const startedMs = performance.now();
      const setup = new RenderSetup(store, directory, await steadyPort(), main, flags);
      await setup.waitUntil(
        async () => (await fetch(`${setup.#rendererUrl}/ready`).catch(() => undefined))?.ok === true,
      );
      setup.readyMs = performance.now() - startedMs;
      return setup;
    } catch (error) {
      await store.stop();
      throw error;
    }
  }

  /** The store's address, as `127.0.0.1:port`. */
  get endpoint(): string {
    return `127.0.0.1:${this.#store.members[0]!.port}`;
  }

  resolveTargetPath(name: string): string {
    return join(this.#directory, 'out', name);
  }

  async put(key: string, value: string): Promise<void> {
    const response = await fetch(`http://${this.endpoint}/kv/${key}`, { method: 'PUT', body: value });
    if (!response.ok) throw new Error(`put ${key}: ${await response.text()}`);
    await response.arrayBuffer();
  }

  /**
   * Updates a key. Returns the milliseconds from sending the put until the file is written, and until the reload
   * completes.
   */
  async change(key: string, value: string, target: string): Promise<{ toFileMs: number; toReloadMs: number }> {
    const stop = new AbortController();
    const timer = setTimeout(() => stop.abort(new Error(`${key} did not reach ${target}`)), WAIT_TIMEOUT_MS);
    const waitForFileChange = (directory: string, file: string) =>
      new Promise<number>((resolve, reject) => {
        watch(join(this.#directory, directory), { signal: stop.signal }, (_event, name) => {
          if (name === file) resolve(performance.now());
        }).on('error', reject);
        stop.signal.addEventListener('abort', () => reject(stop.signal.reason as Error));
      });
    try {
      const both = Promise.all([waitForFileChange('out', target), waitForFileChange('log', 'reloads')]);
      const sentMs = performance.now();
      await this.put(key, value);
      const [fileMs, reloadMs] = await both;
      return { toFileMs: fileMs - sentMs, toReloadMs: reloadMs - sentMs };
    } finally {
      clearTimeout(timer);
      stop.abort();
    }
  }

  async waitUntil(condition: () => Promise<boolean>): Promise<void> {
    const deadlineMs = performance.now() + WAIT_TIMEOUT_MS;
    while (!(await condition())) {
      if (performance.now() > deadlineMs) throw new Error('the renderer did not get there in time');
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    }
  }

  /** Reads the totals once all pending reloads have completed. */
  async readTotals(): Promise<Totals> {
    await this.waitUntil(async () => {
      const { resources } = (await (await fetch(`${this.#rendererUrl}/status`)).json()) as {
        resources: { state: string }[];
      };
      return resources.every(({ state }) => state === 'in sync');
    });
    const [renderer, store] = await Promise.all([
      scrapeMetrics(this.#rendererUrl),
      scrapeMetrics(`http://127.0.0.1:${this.#store.members[0]!.port}`),
    ]);
    return {
      cpuSeconds: await readCpuSeconds(this.#renderer.pid!),
      bytes: store('etcd_network_client_grpc_sent_bytes_total'),
      renders: renderer('roster_confd_renders_total'),
      writes: renderer('roster_confd_writes_total'),
      reloads: renderer('roster_confd_reloads_total'),
      liveChanges: renderer('roster_confd_live_changes_total'),
      delaySeconds: renderer('roster_confd_change_to_reload_seconds_sum'),
    };
  }

  async readPeakBytes(): Promise<number> {
    return (await readMemory(this.#renderer.pid!)).peakBytes;
  }

  async stop(): Promise<void> {
    const exited = new Promise((resolve) => this.#renderer.once('exit', resolve));
    if (this.#renderer.kill('SIGTERM')) await exited;
    runningProcesses.delete(this.#renderer);
    await this.#store.stop();
    await rm(this.#directory, { recursive: true, force: true });
  }
}

/** Returns the change in each counter between two readings. */
export function diffTotals(before: Totals, after: Totals): Totals {
  const entries = Object.entries(after).map(([name, value]) => [name, value - before[name as keyof Totals]]);
  return Object.fromEntries(entries) as Totals;
}

async function seedStore(url: string, keys: ReadonlyMap<string, string>): Promise<void> {
  const encode = (text: string) => Buffer.from(text).toString('base64');
  const puts = [...keys].map(([key, value]) => ({ request_put: { key: encode(key), value: encode(value) } }));
  for (let at = 0; at < puts.length; at += PUTS_PER_TXN) {
    const body = JSON.stringify({ success: puts.slice(at, at + PUTS_PER_TXN) });
    const response = await fetch(`${url}${rpcs.txn.http[0]}`, { method: 'POST', body });
    if (!response.ok) throw new Error(`filling the store: ${await response.text()}`);
    await response.arrayBuffer();
  }
}
