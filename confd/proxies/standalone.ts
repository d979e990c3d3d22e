/**
 * `roster confd --proxy`: runs the proxy, with a generated resource. The rendered file is in memory if possible, so that
 * a full disk cannot hold up the routes.
 */
import { accessSync, constants, existsSync } from 'node:fs';
import { readFile, rm } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { UsageError } from '../../core/util/usage-error.ts';
import { ScheduledTask } from '../../lib/async/scheduled-task.ts';
import { sleep } from '../../lib/async/wait.ts';
import { replaceFile } from '../../lib/files/replace-file.ts';
import type { Environment } from '../../lib/flags/environment.ts';
import { type Logger, toErrorMessage } from '../../lib/log/log.ts';
import { isPortInUse } from '../../lib/net/listen.ts';
import { sendSignal } from '../../lib/process/process-group.ts';
import { SupervisedChild } from '../reload/supervised-child.ts';
import { renderBuiltIn } from './built-in.ts';
import { findProgram } from './common/build.ts';
import type { ProxySettings, Standalone } from './common/settings.ts';
import { resolvePidFile, type StandaloneResource, type TemplateOptions } from './common/setup.ts';
import { COUNTS_NAME } from './counts-file.ts';
import { DiskReserve } from './disk-reserve.ts';
import { NO_INCLUDES } from './includes/include-files.ts';
import { inspectHost, PROXIES } from './proxies.ts';
import { formatResource } from './resource-text.ts';
import { matchRunDirs, RunDirectory } from './run-directory.ts';
import { endPreviousRuns, saveRunRecord } from './run-record.ts';
import { checkSample } from './sample-check.ts';
import { type PendingCheck, SavedConfig } from './saved-config.ts';

/** An image that is built on nginx's or HAProxy's official image inherits its stop signal. */
export const PROXY_STOP_SIGNALS: readonly NodeJS.Signals[] = [PROXIES.nginx.stopSignal, PROXIES.haproxy.stopSignal];

const START_MS_MAX = 30_000;
const POLL_MS = 20;
const RUN_DIR_CHECK_MS = 500;
const RUN_DIR_RETRY_MS = 10_000;

export interface ProxyChoice extends ProxySettings {
  readonly usesHttps: boolean;
  readonly tcpPorts: readonly number[];
  /** `--confdir`, which holds the include files and the user's own template, if any. */
  readonly confDir: string | undefined;
  /** Set instead of `confDir` if that flag is not given. */
  readonly defaultConfDir: string | undefined;
}

export class StandaloneProxy {
  readonly #choice: ProxyChoice;
  readonly #options: TemplateOptions;
  readonly #runDir: RunDirectory;
  readonly #tempDir: RunDirectory;
  #standalone: Standalone;
  #savedConfig: SavedConfig | undefined;
  #child: SupervisedChild | undefined;
  #watchdog: ScheduledTask | undefined;
  /** How the proxy last exited, if it has crashed. */
  #crash: string | undefined;

  private constructor(choice: ProxyChoice, options: TemplateOptions, runDir: RunDirectory, tempDir: RunDirectory) {
    this.#choice = choice;
    this.#options = options;
    this.#runDir = runDir;
    this.#tempDir = tempDir;
    this.#standalone = { runDir: runDir.path, tempDir: tempDir.path, defaultConfDir: choice.defaultConfDir };
  }

  /** Prepares enough for a preview. Rejects with a UsageError if the proxy is too old. */
  static async create(choice: ProxyChoice): Promise<StandaloneProxy> {
    const options = await inspectHost(choice);
    // nginx's workers drop their privileges, and may buffer bodies in subdirectories.
    const tempDir = await RunDirectory.create(choice.name === 'nginx' ? 0o711 : 0o700, 'disk');
    return new StandaloneProxy(choice, options, await RunDirectory.create(0o700, 'memory'), tempDir);
  }

  /** The renderer's resource. */
  get flag(): { text: string; standalone: Standalone } {
    return { text: formatResource(this.#describe(), this.#choice), standalone: this.#standalone };
  }

  get dest(): string {
    return this.#describe().dest;
  }

  /** Set from a crash until the proxy is up again. */
  get problem(): string | undefined {
    const isUp = this.#child?.pid !== undefined && existsSync(resolvePidFile(this.#runDir.path));
    if (this.#crash === undefined || isUp) return undefined;
    return `${PROXIES[this.#choice.name].label} is not running (${this.#crash}); see the renderer's log`;
  }

  /** Rejects with a UsageError if the proxy is not installed, or its ports are in use. */
  async start(
    stateDir: string,
    isPending: PendingCheck,
    environment: Environment,
    log: Logger,
    signal: AbortSignal,
  ): Promise<void> {
    const { name } = this.#choice;
    if (findProgram(name) === undefined) throw new UsageError(`--proxy: ${name} is not installed`);
    const directory = resolve(stateDir);
    const previousDirs = await endPreviousRuns(directory);
    await assertPortsFree(this.#choice);
    await saveRunRecord(directory, this.#standalone);
    this.#standalone = { ...this.#standalone, dataDir: chooseCaddyDataDir(directory, environment) };
    const { dest } = this.#describe();
    this.#savedConfig = new SavedConfig(dest, directory, this.#formatIdleConfig(), isPending);
    this.#standalone = { ...this.#standalone, saveStatus: this.#savedConfig };
    // After a downgrade, 0.5.0 replaces only the path of the recorded run directory.
    const toSaved = (text: string): string => text.replaceAll(this.#tempDir.path, () => this.#runDir.path);
    if (await this.#savedConfig.open((text) => this.#relocate(text, previousDirs), toSaved))
      log.info({ dest }, 'starting with the saved configuration; flags and certificates apply once the store responds');
    // The first render may be a long outage away.
    DiskReserve.inRunDir(dest).makeRoom(dest, await readFile(dest));
    await this.#startChild(log, signal);
    this.#watchdog = new ScheduledTask(() => this.#watchRunDirs(log), { unref: true });
    this.#watchdog.runNow();
  }

  /** Lets the proxy finish its open requests. */
  async close(): Promise<void> {
    await this.#watchdog?.close();
    await this.#child?.stop(PROXIES[this.#choice.name].stopSignal);
    await this.#savedConfig?.close();
    await Promise.all([this.#runDir.remove(), this.#tempDir.remove()]);
  }

  #describe(): StandaloneResource {
    return PROXIES[this.#choice.name].describeStandalone(this.#standalone, this.#options.build);
  }

  /** Has no listeners, so that no client gets a 404 before the routes are known. */
  #formatIdleConfig(): string {
    const text = renderBuiltIn(this.#options, [], NO_INCLUDES, this.#standalone);
    return PROXIES[this.#choice.name].removeListeners(text);
  }

  /** Of the files that a configuration names, only the counts file is in the directory on disk. */
  #relocate(text: string, previousDirs: readonly string[]): string {
    return text.replaceAll(matchRunDirs(previousDirs), (path, at: number) =>
      text.startsWith(`/${COUNTS_NAME}`, at + path.length) ? this.#tempDir.path : this.#runDir.path,
    );
  }

  async #startChild(log: Logger, signal: AbortSignal): Promise<void> {
    const child = new SupervisedChild(this.#describe().command, undefined);
    this.#child = child;
    child.log = log;
    child.listener.onCrash = ({ outcome }) => {
      this.#crash = outcome;
      // A killed proxy leaves this file, which would make every attempt to restart it look successful.
      void rm(resolvePidFile(this.#runDir.path), { force: true }).catch(() => {});
      if (this.#choice.name === 'caddy') void this.#replaceUnusableConfig(log).catch(() => {});
    };
    await child.reload();
    // If the proxy fails to start, it is restarted with the first rendered file, whose reload reports any failure.
    const isStarting = (): boolean => child.pid !== undefined && !existsSync(resolvePidFile(this.#runDir.path));
    const endMs = performance.now() + START_MS_MAX;
    while (isStarting() && performance.now() < endMs && !signal.aborted) await sleep(POLL_MS, signal);
  }

  /**
   * A file that the configuration refers to may have disappeared. Caddy then fails every reload, and each rollback restores
   * that configuration, so it has to start without routes. The other proxies restart with the next configuration.
   */
  async #replaceUnusableConfig(log: Logger): Promise<void> {
    const { dest } = this.#describe();
    const text = await readFile(dest, 'utf8');
    const reason = await checkSample(() => text, { ...this.#options, standalone: this.#standalone }, dest);
    if (reason === undefined || text !== (await readFile(dest, 'utf8'))) return;
    log.error({ dest, reason }, 'the proxy cannot start with its last configuration; starting it without routes');
    await replaceFile(dest, this.#formatIdleConfig());
  }

  async #watchRunDirs(log: Logger): Promise<void> {
    try {
      for (const directory of [this.#runDir, this.#tempDir]) {
        if (directory.isIntact) continue;
        // A deletion that is still in progress would remove restored files.
        await sleep(RUN_DIR_CHECK_MS);
        const pid = this.#child?.pid;
        await directory.restore(directory === this.#runDir ? pid : undefined);
        await this.#savedConfig?.restore();
        // nginx creates its directories for temporary files when it reloads.
        if (this.#choice.name === 'nginx' && pid !== undefined && directory === this.#tempDir)
          sendSignal(pid, 'SIGHUP');
        log.warn({ directory: directory.path }, "the proxy's temporary directory was deleted, and has been restored");
      }
      await this.#runDir.pinSocket();
      this.#watchdog?.runIn(RUN_DIR_CHECK_MS);
    } catch (error) {
      const message = "cannot restore the proxy's temporary directory, so routes may not update; retrying";
      log.error({ reason: toErrorMessage(error) }, message);
      this.#watchdog?.runIn(RUN_DIR_RETRY_MS);
    }
  }
}

/**
 * Certificates belong in the state directory, because CAs limit how often they are issued. Any that are already in
 * Caddy's default location stay there.
 */
function chooseCaddyDataDir(stateDir: string, { XDG_DATA_HOME, HOME = '' }: Environment): string | undefined {
  const own = join(stateDir, 'caddy');
  if (XDG_DATA_HOME) return undefined;
  if (existsSync(own)) return own;
  return isWritable(stateDir) && !existsSync(join(HOME, '.local/share/caddy/certificates')) ? own : undefined;
}

function isWritable(directory: string): boolean {
  try {
    accessSync(directory, constants.W_OK);
    return true;
  } catch {
    return false;
  }
}

/** Caddy would silently share a port with another Caddy. The others would fail only once they have a certificate. */
async function assertPortsFree({ httpPort, httpsPort, usesHttps, tcpPorts }: ProxyChoice): Promise<void> {
  for (const port of [httpPort, ...(usesHttps ? [httpsPort] : []), ...tcpPorts]) {
    if (!(await isPortInUse(port))) continue;
    const flag = { [httpPort]: '--proxy-http-port', [httpsPort]: '--proxy-https-port' }[port] ?? '--allow-tcp-ports';
    throw new UsageError(`--proxy: port ${port} is in use; stop the process that listens on it, or set ${flag}`);
  }
}
