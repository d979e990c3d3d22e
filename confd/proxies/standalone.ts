/**
 * `roster confd --proxy`: runs the proxy, with a generated resource. The rendered file is kept in the state directory, so
 * that the proxy starts with the last known routes even while the store is unreachable.
 */
import { existsSync } from 'node:fs';
import { readFile, rm } from 'node:fs/promises';
import { createServer } from 'node:net';
import { join, resolve } from 'node:path';
import { UsageError } from '../../core/util/usage-error.ts';
import { ScheduledTask } from '../../lib/async/scheduled-task.ts';
import { sleep } from '../../lib/async/wait.ts';
import { replaceFile } from '../../lib/files/replace-file.ts';
import type { Environment } from '../../lib/flags/environment.ts';
import { type Logger, toErrorMessage } from '../../lib/log/log.ts';
import { startListening } from '../../lib/net/listen.ts';
import { sendSignal } from '../../lib/process/process-group.ts';
import { SupervisedChild } from '../reload/supervised-child.ts';
import { renderBuiltIn } from './built-in.ts';
import { findProgram } from './common/build.ts';
import type { ProxySettings, Standalone } from './common/settings.ts';
import { resolvePidFile, type StandaloneResource, type TemplateOptions } from './common/setup.ts';
import { NO_INCLUDES } from './includes/include-files.ts';
import { inspectHost, PROXIES } from './proxies.ts';
import { formatResource } from './resource-text.ts';
import { RunDirectory } from './run-directory.ts';
import { endPreviousRun, saveRunRecord } from './run-record.ts';
import { checkSample } from './sample-check.ts';

/** An image that is built on nginx's or HAProxy's official image inherits its stop signal. */
export const PROXY_STOP_SIGNALS: readonly NodeJS.Signals[] = [PROXIES.nginx.stopSignal, PROXIES.haproxy.stopSignal];

const SET_ASIDE_SUFFIX = '.unusable';
const START_MS_MAX = 30_000;
const POLL_MS = 20;
const RUN_DIR_CHECK_MS = 500;
const RUN_DIR_RETRY_MS = 10_000;

export interface ProxyChoice extends ProxySettings {
  readonly usesHttps: boolean;
  /** `--confdir`, which holds the include files and the user's own template, if any. */
  readonly confDir: string | undefined;
  /** Set instead of `confDir` if that flag is not given. */
  readonly defaultConfDir: string | undefined;
}

export class StandaloneProxy {
  readonly #choice: ProxyChoice;
  readonly #options: TemplateOptions;
  readonly #runDir: RunDirectory;
  #standalone: Standalone;
  #child: SupervisedChild | undefined;
  #watchdog: ScheduledTask | undefined;
  /** How the proxy last exited, if it has crashed. */
  #crash: string | undefined;

  private constructor(choice: ProxyChoice, options: TemplateOptions, runDir: RunDirectory) {
    this.#choice = choice;
    this.#options = options;
    this.#runDir = runDir;
    this.#standalone = { runDir: runDir.path, destDir: runDir.path, defaultConfDir: choice.defaultConfDir };
  }

  /** Prepares enough for a preview. Rejects with a UsageError if the proxy is too old. */
  static async create(choice: ProxyChoice): Promise<StandaloneProxy> {
    const options = await inspectHost(choice);
    // nginx's workers drop their privileges, and may buffer bodies in subdirectories.
    return new StandaloneProxy(choice, options, await RunDirectory.create(choice.name === 'nginx' ? 0o711 : 0o700));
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
  async start(stateDir: string, environment: Environment, log: Logger, signal: AbortSignal): Promise<void> {
    const { name } = this.#choice;
    if (findProgram(name) === undefined) throw new UsageError(`--proxy: ${name} is not installed`);
    const previousRunDir = await endPreviousRun(stateDir);
    await assertPortsFree(this.#choice);
    try {
      await saveRunRecord(stateDir, this.#runDir.path);
      const destDir = resolve(stateDir);
      this.#standalone = { ...this.#standalone, destDir, dataDir: chooseCaddyDataDir(destDir, environment) };
    } catch (error) {
      const message =
        "cannot save the proxy's configuration, so a restart during an outage will lose it; check --state-dir";
      log.warn({ reason: toErrorMessage(error) }, message);
    }
    const { dest } = this.#describe();
    const saved = previousRunDir && (await this.#readSavedConfig(dest, previousRunDir));
    if (saved) {
      await replaceFile(dest, saved);
      log.info({ dest }, 'starting with the saved configuration; flags and certificates apply once the store responds');
    } else await replaceFile(dest, this.#formatIdleConfig());
    await this.#startChild(log, signal);
    this.#watchdog = new ScheduledTask(() => this.#watchRunDir(log), { unref: true });
    this.#watchdog.runNow();
  }

  /** Lets the proxy finish its open requests. */
  async close(): Promise<void> {
    await this.#watchdog?.close();
    await this.#child?.stop(PROXIES[this.#choice.name].stopSignal);
    await this.#runDir.remove();
  }

  #describe(): StandaloneResource {
    return PROXIES[this.#choice.name].describeStandalone(this.#standalone, this.#options.build);
  }

  /** Has no listeners, so that no client gets a 404 before the routes are known. */
  #formatIdleConfig(): string {
    const text = renderBuiltIn(this.#options, [], NO_INCLUDES, this.#standalone);
    return PROXIES[this.#choice.name].removeListeners(text);
  }

  /** Prefers a configuration that was set aside to the idle one that replaced it, because it may be usable again. */
  async #readSavedConfig(dest: string, previousRunDir: string): Promise<string | undefined> {
    const read = async (path: string): Promise<string | undefined> =>
      (await readFile(path, 'utf8').catch(() => undefined))?.replaceAll(previousRunDir, this.#runDir.path);
    const text = await read(dest);
    return text === this.#formatIdleConfig() ? ((await read(dest + SET_ASIDE_SUFFIX)) ?? text) : text;
  }

  async #startChild(log: Logger, signal: AbortSignal): Promise<void> {
    const child = new SupervisedChild(this.#describe().command, undefined);
    this.#child = child;
    child.log = log;
    child.listener.onCrash = ({ outcome }) => {
      this.#crash = outcome;
      // A killed proxy leaves this file, which would make every attempt to restart it look successful.
      void rm(resolvePidFile(this.#runDir.path), { force: true }).catch(() => {});
      if (this.#choice.name === 'caddy') void this.#setAsideUnusableConfig(log).catch(() => {});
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
  async #setAsideUnusableConfig(log: Logger): Promise<void> {
    const { dest } = this.#describe();
    const text = await readFile(dest, 'utf8');
    const reason = await checkSample(() => text, { ...this.#options, standalone: this.#standalone }, dest);
    if (reason === undefined || text !== (await readFile(dest, 'utf8'))) return;
    log.error({ dest, reason }, 'the proxy cannot start with its last configuration; starting it without routes');
    await replaceFile(dest + SET_ASIDE_SUFFIX, text);
    await replaceFile(dest, this.#formatIdleConfig());
  }

  async #watchRunDir(log: Logger): Promise<void> {
    const directory = this.#runDir.path;
    try {
      if (!this.#runDir.isIntact) {
        // A deletion that is still in progress would remove restored files.
        await sleep(RUN_DIR_CHECK_MS);
        const pid = this.#child?.pid;
        await this.#runDir.restore(pid);
        // nginx creates its directories for temporary files when it reloads.
        if (this.#choice.name === 'nginx' && pid !== undefined) sendSignal(pid, 'SIGHUP');
        log.warn({ directory }, "the proxy's temporary directory was deleted, and has been restored");
      }
      await this.#runDir.pinSocket();
      this.#watchdog?.runIn(RUN_DIR_CHECK_MS);
    } catch (error) {
      const message = "cannot restore the proxy's temporary directory, so routes may not update; retrying";
      log.error({ directory, reason: toErrorMessage(error) }, message);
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
  const hasEarlier = !existsSync(own) && existsSync(join(HOME, '.local/share/caddy/certificates'));
  return XDG_DATA_HOME || hasEarlier ? undefined : own;
}

/** Caddy would silently share a port with another Caddy. The others would fail only once they have a certificate. */
async function assertPortsFree({ httpPort, httpsPort, usesHttps }: ProxyChoice): Promise<void> {
  for (const port of usesHttps ? [httpPort, httpsPort] : [httpPort]) {
    const server = createServer().on('connection', (socket) => socket.destroy());
    // Other errors are ignored, because the proxy may have a capability that the renderer lacks.
    const result = await startListening(server, { port }).catch((error: NodeJS.ErrnoException) => error.code);
    await new Promise((resolve) => server.close(resolve));
    if (result !== 'EADDRINUSE') continue;
    const flag = port === httpPort ? '--proxy-http-port' : '--proxy-https-port';
    throw new UsageError(`--proxy: port ${port} is in use; stop the process that listens on it, or set ${flag}`);
  }
}
