/** The containers of one Compose service, through the `docker` command, which knows the user's context and project. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { isObject, parseObjectOrEmpty } from '../../../model/json.ts';
import { CommandError, type Context } from '../../context/context.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { quote } from '../services/format.ts';

const OUTPUT_BYTES_MAX = 16 * 1024 * 1024;
const LOG_LINES = 20;
const LOG_LINE_CHARS_MAX = 1_000;
const INSPECT_FORMAT =
  '{{.Id}} {{.Name}} {{.State.Status}} {{.Created}} {{.Image}},{{index .Config.Labels "com.docker.compose.config-hash"}}';

export interface ComposeContainer {
  readonly id: string;
  readonly name: string;
  readonly isStopped: boolean;
  readonly createdMs: number;
  /** Equal for containers with the same image and settings. */
  readonly version: string;
}

const toIds = (containers: readonly ComposeContainer[]): string[] => containers.map(({ id }) => id);

export class ComposeService {
  readonly #context: Context;
  readonly #name: string;

  constructor(context: Context, name: string) {
    this.#context = context;
    this.#name = name;
  }

  async readReplicas(): Promise<number> {
    const { services } = parseObjectOrEmpty((await this.#compose('config', '--format', 'json')).stdout);
    const service = isObject(services) ? services[this.#name] : undefined;
    if (!isObject(service)) throw new CommandError(`the Compose project has no service ${quote(this.#name)}`);
    return Number(service.scale ?? (isObject(service.deploy) ? service.deploy.replicas : undefined) ?? 1);
  }

  /** Oldest first. It omits the containers of `docker compose run`. */
  async list(): Promise<ComposeContainer[]> {
    const ids = (await this.#compose('ps', '--all', '--quiet')).stdout.split('\n').filter(Boolean);
    if (ids.length === 0) return [];
    const format = `{{if ne (index .Config.Labels "com.docker.compose.oneoff") "True"}}${INSPECT_FORMAT}{{end}}`;
    const lines = (await this.#run(['inspect', '--format', format, ...ids])).stdout.split('\n').filter(Boolean);
    return lines
      .map((line): ComposeContainer => {
        const [id = '', name = '', status = '', created = '', version = ''] = line.split(' ');
        const isStopped = ['created', 'exited', 'dead'].includes(status);
        return { id, name: name.replace(/^\//, ''), isStopped, createdMs: Date.parse(created), version };
      })
      .sort((a, b) => a.createdMs - b.createdMs);
  }

  /** Shows Compose's own progress, because it may have to pull the image. */
  async scale(count: number): Promise<void> {
    const flags = ['--detach', '--no-deps', '--no-recreate', '--scale', `${this.#name}=${count}`];
    await this.#run(['compose', 'up', ...flags, '--', this.#name], true);
  }

  async stop(containers: readonly ComposeContainer[]): Promise<void> {
    if (containers.length > 0) await this.#run(['stop', ...toIds(containers)]);
  }

  async remove(containers: readonly ComposeContainer[]): Promise<void> {
    if (containers.length > 0) await this.#run(['rm', '--force', ...toIds(containers)]);
  }

  /** Returns no lines if the container's logging driver cannot be read. */
  async readLogEnd({ id }: ComposeContainer): Promise<string[]> {
    const args = ['logs', '--timestamps', '--tail', String(LOG_LINES), id];
    const { stdout, stderr } = await this.#run(args).catch(() => ({ stdout: '', stderr: '' }));
    // The timestamps restore the order of the two streams.
    const lines = `${stdout}\n${stderr}`.split(/\r?\n/).filter(Boolean).sort();
    return lines.map((line) => sanitizeForTerminal(line.replace(/^\S+ /, '').slice(0, LOG_LINE_CHARS_MAX)));
  }

  #compose(...args: string[]): Promise<{ stdout: string }> {
    return this.#run(['compose', ...args, '--', this.#name]);
  }

  async #run(args: readonly string[], showsOutput = false): Promise<{ stdout: string; stderr: string }> {
    const { env, stderr, signal } = this.#context.io;
    signal.throwIfAborted();
    // It is never killed, because Compose could otherwise create a container after the cleanup has listed them.
    const running = promisify(execFile)('docker', args, { env, maxBuffer: OUTPUT_BYTES_MAX });
    if (showsOutput) running.child.stderr?.pipe(stderr, { end: false });
    return running.catch((error: NodeJS.ErrnoException & { stderr?: string }) => {
      if (error.code === 'ENOENT') throw new CommandError('the docker command is not installed, or not in PATH');
      const lines = showsOutput ? [] : (error.stderr ?? '').trim().split('\n').map(sanitizeForTerminal);
      const command = args.slice(0, args[0] === 'compose' ? 2 : 1).join(' ');
      throw new CommandError([`docker ${command} failed`, lines.join('\n  ')].filter(Boolean).join(': '));
    });
  }
}
