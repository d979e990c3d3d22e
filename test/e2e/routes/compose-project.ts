/** A Compose project with one routed service, which examples/routes/deploy.sh deploys. */
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { onTestFinished } from 'vitest';
import { buildHttpServerCommand, type RunningDocker } from '../../support/docker.ts';
import { COMPILE_CACHE_ENV, rosterctlMain } from '../../support/roster.ts';
import { CTL_TIMEOUT_FLAGS } from '../../support/timeouts.ts';

const SCRIPT = fileURLToPath(new URL('../../../examples/routes/deploy.sh', import.meta.url));
/** Sends SIGNAL to the script before or after one of its `service` subcommands. */
const ROSTERCTL = `#!/bin/sh
[ "$2" != "$SIGNAL_BEFORE" ] || exec kill -s "$SIGNAL" $PPID
'${process.execPath}' '${rosterctlMain}' ${CTL_TIMEOUT_FLAGS.join(' ')} "$@" || exit
[ "$2" != "$SIGNAL_AFTER" ] || kill -s "$SIGNAL" $PPID
`;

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
    await writeFile(join(directory, 'rosterctl'), ROSTERCTL, { mode: 0o755 });
    return new ComposeProject(options, directory);
  }

  /** The containers answer with `version`. Those of `broken` never become healthy, and `misspelled` has an invalid route. */
  async deploy(version: string, variables: NodeJS.ProcessEnv = {}, overrides: object = {}): Promise<void> {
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
    await this.#run(SCRIPT, [service], variables);
  }

  listContainers(): Promise<string[]> {
    return this.#list('{{.ID}} {{.State}}');
  }

  listVersions(): Promise<string[]> {
    return this.#list('{{.Label "version"}} {{.State}}');
  }

  async #list(format: string): Promise<string[]> {
    const filter = `label=com.docker.compose.service=${this.#options.service}`;
    return (await this.#run('docker', ['ps', '--all', '--filter', filter, '--format', format]))
      .trim()
      .split('\n')
      .sort();
  }

  async #run(program: string, args: readonly string[], variables: NodeJS.ProcessEnv = {}): Promise<string> {
    const cwd = this.#directory;
    const { engine, endpoint } = this.#options;
    const PATH = `${cwd}${delimiter}${process.env.PATH}`;
    const env = {
      PATH,
      HOME: cwd,
      DOCKER_CONFIG: cwd,
      DOCKER_HOST: engine.host,
      ETCDCTL_ENDPOINTS: endpoint,
      ...COMPILE_CACHE_ENV,
      ...variables,
    };
    return (await promisify(execFile)(program, args, { cwd, env })).stdout;
  }
}
