import { existsSync, readFileSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach } from 'vitest';
import { Client } from '../../client/etcd/client.ts';
import type { FailureEvent, ReloadEvent, RenderEvent } from '../../confd/events.ts';
import { Renderer } from '../../confd/render/renderer.ts';
import type { RendererOptions } from '../../confd/render/renderer-options.ts';
import { silentLogger } from '../../lib/log/log.ts';
import { type EmbeddedStore, startEmbedded } from '../support/embedded.ts';

/**
 * Starts a store for the suite. Before each test, creates a confd directory with an `out` subdirectory for targets.
 * After each test, stops all renderers.
 */
export class RendererFixture {
  client!: Client;
  directory!: string;
  readonly renders: RenderEvent[] = [];
  readonly reloads: ReloadEvent[] = [];
  readonly failures: FailureEvent[] = [];
  #store: EmbeddedStore | undefined;
  #runningRenderers: { stop: AbortController; done: Promise<unknown> }[] = [];

  constructor() {
    beforeAll(async () => {
      this.#store = await startEmbedded();
      this.client = new Client({ endpoints: [this.#store.endpoint] });
    });
    afterAll(async () => {
      this.client?.close();
      await this.#store?.stop();
    });
    beforeEach(async () => {
      this.directory = await mkdtemp(join(tmpdir(), 'roster-workshop-'));
      for (const name of ['conf.d', 'templates', 'out']) await mkdir(join(this.directory, name));
      for (const events of [this.renders, this.reloads, this.failures]) events.length = 0;
    });
    afterEach(async () => {
      await this.stop();
      await this.client.delete('/', { prefix: true });
      await rm(this.directory, { recursive: true, force: true });
    });
  }

  /** The store's address, as `127.0.0.1:port`. */
  get endpoint(): string {
    return this.#store!.endpoint;
  }

  outPath(name: string): string {
    return join(this.directory, 'out', name);
  }

  read(name: string): string | undefined {
    return existsSync(this.outPath(name)) ? readFileSync(this.outPath(name), 'utf8') : undefined;
  }

  readLines(name: string): string[] {
    return (this.read(name) ?? '').split('\n').filter((line) => line !== '');
  }

  async listFiles(subdirectory = ''): Promise<string[]> {
    return (await readdir(this.outPath(subdirectory))).sort();
  }

  async put(keys: Readonly<Record<string, string>>): Promise<void> {
    for (const [key, value] of Object.entries(keys)) await this.client.put(key, value);
  }

  writeTemplate(name: string, text: string): Promise<void> {
    return writeFile(join(this.directory, 'templates', name), text);
  }

  /** Writes a resource file, replacing `OUT` in `text` with the target directory. */
  writeResource(name: string, text: string): Promise<void> {
    return writeFile(
      join(this.directory, 'conf.d', `${name}.toml`),
      text.replaceAll('OUT', join(this.directory, 'out')),
    );
  }

  start(options: Partial<RendererOptions> = {}, intervalMs = 600_000): Renderer {
    const renderer = this.createRenderer(options);
    const stop = new AbortController();
    this.#runningRenderers.push({ stop, done: renderer.run({ mode: 'watch', intervalMs }, stop.signal) });
    return renderer;
  }

  createRenderer(options: Partial<RendererOptions> = {}): Renderer {
    return new Renderer(this.client, {
      confDir: this.directory,
      log: silentLogger,
      hooks: {
        onRender: (event) => void this.renders.push(event),
        onReload: (event) => void this.reloads.push(event),
        onFailure: (event) => void this.failures.push(event),
      },
      ...options,
      timing: { retryMinMs: 30, retryMaxMs: 100, unconfirmedReloadWaitMs: 0, ...options.timing },
    });
  }

  async stop(): Promise<void> {
    const running = this.#runningRenderers;
    this.#runningRenderers = [];
    for (const { stop } of running) stop.abort();
    await Promise.all(running.map(({ done }) => done));
  }
}
