/** Runs Prometheus on loopback and scrapes the test's targets once per second. */
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { vi } from 'vitest';
import { freePort } from '../../../support/ports.ts';

export interface Sample {
  readonly labels: Readonly<Record<string, string>>;
  readonly value: number;
}

export class Prometheus {
  readonly #url: string;
  readonly #directory: string;
  readonly #child: ChildProcess;

  private constructor(url: string, directory: string, child: ChildProcess) {
    this.#url = url;
    this.#directory = directory;
    this.#child = child;
  }

  /** `jobs` maps each job name to its targets (`host:port`) or its scrape config. */
  static async start(binary: string, jobs: Readonly<Record<string, readonly string[] | object>>): Promise<Prometheus> {
    const directory = await mkdtemp(join(tmpdir(), 'roster-prometheus-'));
    // JSON is valid YAML.
    const scrape_configs = Object.entries(jobs).map(([job_name, targets]) => ({
      job_name,
      ...(Array.isArray(targets) ? { static_configs: [{ targets }] } : targets),
    }));
    const config = { global: { scrape_interval: '1s', scrape_timeout: '1s' }, scrape_configs };
    await writeFile(join(directory, 'prometheus.yml'), JSON.stringify(config));
    const address = `127.0.0.1:${await freePort()}`;
    const flags = ['--config.file', join(directory, 'prometheus.yml'), '--storage.tsdb.path', join(directory, 'data')];
    const child = spawn(binary, [...flags, '--web.listen-address', address], { stdio: 'ignore' });
    const prometheus = new Prometheus(`http://${address}`, directory, child);
    const check = async () => {
      if (!(await fetch(`http://${address}/-/ready`)).ok) throw new Error('Prometheus is not ready');
    };
    await vi.waitFor(check, { timeout: 30_000, interval: 100 }).catch(async (error: unknown) => {
      await prometheus.stop();
      throw error;
    });
    return prometheus;
  }

  async query(expression: string): Promise<Sample[]> {
    const body = new URLSearchParams({ query: expression });
    const response = await fetch(`${this.#url}/api/v1/query`, { method: 'POST', body });
    const result = (await response.json()) as {
      error?: string;
      data?: { result: { metric: Record<string, string>; value: [number, string] }[] };
    };
    if (result.data === undefined) throw new Error(`${expression}: ${result.error}`);
    return result.data.result.map(({ metric, value }) => ({ labels: metric, value: Number(value[1]) }));
  }

  async stop(): Promise<void> {
    const exited = new Promise((resolve) => this.#child.once('exit', resolve));
    if (this.#child.exitCode === null && this.#child.kill('SIGKILL')) await exited;
    await rm(this.#directory, { recursive: true, force: true });
  }
}
