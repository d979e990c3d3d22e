/** `roster confd --proxy`: generates a temporary configuration directory, whose resource runs the proxy. */
import { existsSync } from 'node:fs';
import { chmod, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { UsageError } from '../../core/util/usage-error.ts';
import type { Logger } from '../../lib/host/log.ts';
import { sleep } from '../../lib/host/wait.ts';
import { SupervisedChild } from '../reload/supervised-child.ts';
import { formatGlobalOptions, resolveAdminSocket } from './caddy.ts';
import { hasIpv6, listSetupFiles, type ProxyName, setUpProxy } from './proxies.ts';
import type { ProxyOptions } from './setup.ts';

const CADDY_START_MS_MAX = 10_000;
const POLL_MS = 20;
/** Debian installs nginx and HAProxy here, which is only in root's PATH. */
const SYSTEM_DIRECTORIES = ['/usr/local/sbin', '/usr/sbin'];

export interface ProxyChoice extends Pick<ProxyOptions, 'httpPort' | 'httpsPort'> {
  readonly name: ProxyName;
}

export class StandaloneProxy {
  readonly confDir: string;
  readonly #choice: ProxyChoice;
  #caddy: SupervisedChild | undefined;

  private constructor(confDir: string, choice: ProxyChoice) {
    this.confDir = confDir;
    this.#choice = choice;
  }

  /** Rejects with a UsageError if the proxy is not installed, unless this is only a preview. */
  static async create(choice: ProxyChoice, isPreview: boolean): Promise<StandaloneProxy> {
    const program = findProgram(choice.name);
    if (program === undefined && !isPreview) throw new UsageError(`--proxy: ${choice.name} is not installed`);
    const runDir = await mkdtemp(join(tmpdir(), `roster-${choice.name}-`));
    // nginx's workers drop their privileges, and buffer large responses in subdirectories.
    await chmod(runDir, choice.name === 'nginx' ? 0o711 : 0o700);
    const setup = setUpProxy(choice.name, {
      ...choice,
      hasIpv6: hasIpv6(),
      standalone: { runDir, program: program ?? choice.name },
    });
    for (const [path, text] of listSetupFiles(setup, runDir)) {
      await mkdir(dirname(path), { recursive: true });
      await writeFile(path, text);
    }
    return new StandaloneProxy(runDir, choice);
  }

  /** Caddy reloads through its admin API and not on a signal, so its resource cannot start it. */
  async start(log: Logger, signal: AbortSignal): Promise<void> {
    if (this.#choice.name !== 'caddy') return;
    const config = join(this.confDir, 'Caddyfile');
    await writeFile(config, formatGlobalOptions(this.#choice, this.confDir));
    this.#caddy = new SupervisedChild([findProgram('caddy')!, 'run', '--config', config], undefined);
    this.#caddy.log = log;
    await this.#caddy.reload();
    const endMs = performance.now() + CADDY_START_MS_MAX;
    // After a timeout, the first reload fails and reports the cause.
    while (!existsSync(resolveAdminSocket(this.confDir)) && performance.now() < endMs && !signal.aborted)
      await sleep(POLL_MS, signal);
  }

  async close(): Promise<void> {
    await this.#caddy?.stop();
    await rm(this.confDir, { recursive: true, force: true });
  }
}

function findProgram(name: string): string | undefined {
  const directories = [...(process.env.PATH ?? '').split(delimiter).filter(Boolean), ...SYSTEM_DIRECTORIES];
  return directories.map((directory) => join(directory, name)).find((path) => existsSync(path));
}
