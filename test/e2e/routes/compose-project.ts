/** A Compose project with one routed service, which `rosterctl deploy` deploys. */
import { execFile, type PromiseWithChild } from 'node:child_process';
import { mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { onTestFinished } from 'vitest';
import { buildHttpServerCommand, type RunningDocker } from '../../support/docker.ts';
import { COMPILE_CACHE_ENV, rosterctlMain } from '../../support/roster.ts';
import { CTL_TIMEOUT_FLAGS } from '../../support/timeouts.ts';

interface ProjectOptions {
  readonly service: string;
  /** The path to the Compose executable. */
  readonly plugin: string;
  readonly engine: RunningDocker;
  readonly endpoint: string;
}

export class ComposeProject {
  readonly #options: ProjectOptions;
  readonly #directory: string;

  private constructor(options: ProjectOptions, directory: string) {
    this.#options = options;
    this.#directory = directory;
  }

  static async create(options: ProjectOptions): Promise<ComposeProject> {
    const directory = await mkdtemp(join(tmpdir(), 'roster-deploy-'));
    onTestFinished(() => rm(directory, { recursive: true, force: true }));
    await mkdir(join(directory, 'cli-plugins'));
    await symlink(options.plugin, join(directory, 'cli-plugins', 'docker-compose'));
    return new ComposeProject(options, directory);
  }

  /** The containers answer with `version`. Those of `broken` never become healthy, and `misspelled` has an invalid route. */
  async deploy(version: string, flags: readonly string[] = [], overrides: object = {}): Promise<string> {
    await this.define(version, overrides);
    return (await this.startDeploy(flags)).stdout;
  }

  startDeploy(flags: readonly string[] = []): PromiseWithChild<{ stdout: string; stderr: string }> {
    return this.#run(process.execPath, [
      rosterctlMain,
      ...CTL_TIMEOUT_FLAGS,
      'deploy',
      this.#options.service,
      ...flags,
    ]);
  }

  async define(version: string, overrides: object = {}): Promise<void> {
    const { service, engine } = this.#options;
    const check = version === 'broken' ? 'exit 1' : '/bin/busybox wget -q -O - 127.0.0.1:8080';
    const definition = {
      image: engine.image,
      command: buildHttpServerCommand(8080, version),
      network_mode: 'roster',
      ports: ['127.0.0.1::8080'],
      labels: {
        'roster.name': service,
        'roster.route': `${service}.localhost${version === 'misspelled' ? ':stickey' : ''}`,
        version,
      },
      healthcheck: { test: check, interval: '1s', timeout: '1m' },
      deploy: { replicas: 2 },
      ...overrides,
    };
    const project = { name: 'dep', services: { [service]: definition } };
    await writeFile(join(this.#directory, 'compose.yaml'), JSON.stringify(project));
  }

  listContainers(): Promise<string[]> {
    return this.#list('{{.ID}} {{.State}}');
  }

  listVersions(): Promise<string[]> {
    return this.#list('{{.Label "version"}} {{.State}}');
  }

  /** Default: every version. */
  async kill(version = ''): Promise<void> {
    const rows = (await this.#list('{{.ID}} {{.State}} {{.Label "version"}}')).map((row) => row.split(' '));
    const ids = rows.flatMap(([id, state, label]) => (state === 'running' && label!.startsWith(version) ? id! : []));
    if (ids.length > 0) await this.#run('docker', ['kill', ...ids]);
  }

  async #list(format: string): Promise<string[]> {
    const filter = `label=com.docker.compose.service=${this.#options.service}`;
    return (await this.#run('docker', ['ps', '--all', '--filter', filter, '--format', format])).stdout
      .trim()
      .split('\n')
      .sort();
  }

  #run(program: string, args: readonly string[]): PromiseWithChild<{ stdout: string; stderr: string }> {
    const cwd = this.#directory;
    const { engine, endpoint } = this.#options;
    const env = {
      PATH: process.env.PATH,
      HOME: cwd,
      DOCKER_CONFIG: cwd,
      DOCKER_HOST: engine.host,
      ETCDCTL_ENDPOINTS: endpoint,
      ...COMPILE_CACHE_ENV,
    };
    return promisify(execFile)(program, args, { cwd, env });
  }
}
