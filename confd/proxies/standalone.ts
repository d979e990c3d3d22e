/**
 * `roster confd --proxy`: runs the proxy, with a generated configuration directory. The rendered file is kept in the state
 * directory, so that the proxy starts with the last known routes even while the store is unreachable.
 */
import { existsSync } from 'node:fs';
import { chmod, mkdir, mkdtemp, readdir, readFile, rm, utimes, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join, resolve } from 'node:path';
import { UsageError } from '../../core/util/usage-error.ts';
import { startListening } from '../../lib/host/listen.ts';
import { type Logger, toErrorMessage } from '../../lib/host/log.ts';
import { replaceFile } from '../../lib/host/replace-file.ts';
import { sleep } from '../../lib/host/wait.ts';
import { SupervisedChild } from '../reload/supervised-child.ts';
import { hasIpv6, listSetupFiles, type ProxyName, setUpProxy } from './proxies.ts';
import { endPreviousRun, RUN_DIR_PREFIX, saveRunRecord } from './run-record.ts';
import { type ProxyOptions, type ProxySetup, resolvePidFile } from './setup.ts';

const START_MS_MAX = 30_000;
const POLL_MS = 20;
const TOUCH_INTERVAL_MS = 3_600_000;
/** Debian installs nginx and HAProxy here, which is only in root's PATH. */
const SYSTEM_DIRECTORIES = ['/usr/local/sbin', '/usr/sbin'];

export interface ProxyChoice extends Pick<ProxyOptions, 'httpPort' | 'httpsPort'> {
  readonly name: ProxyName;
  readonly usesHttps: boolean;
}

export class StandaloneProxy {
  /** Temporary, because nginx's workers cannot enter the state directory, and socket paths must be short. */
  readonly confDir: string;
  readonly #choice: ProxyChoice;
  #child: SupervisedChild | undefined;
  #toucher: NodeJS.Timeout | undefined;

  private constructor(confDir: string, choice: ProxyChoice) {
    this.confDir = confDir;
    this.#choice = choice;
  }

  /** Writes the configuration directory, which is enough for a preview. */
  static async create(choice: ProxyChoice): Promise<StandaloneProxy> {
    const proxy = new StandaloneProxy(await mkdtemp(join(tmpdir(), RUN_DIR_PREFIX)), choice);
    // nginx's workers drop their privileges, and buffer large responses in subdirectories.
    if (choice.name === 'nginx') await chmod(proxy.confDir, 0o711);
    await proxy.#generate(proxy.confDir);
    return proxy;
  }

  /** Rejects with a UsageError if the proxy is not installed, or its ports are in use. */
  async start(stateDir: string, log: Logger, signal: AbortSignal): Promise<void> {
    const { name } = this.#choice;
    if (findProgram(name) === undefined) throw new UsageError(`--proxy: ${name} is not installed`);
    const previousRunDir = await endPreviousRun(stateDir);
    await assertPortsFree(this.#choice);
    const destDir = await saveRunRecord(stateDir, this.confDir).then(
      () => resolve(stateDir),
      (error: unknown) => {
        const message =
          "cannot save the proxy's configuration, so a restart during an outage will lose it; check --state-dir";
        log.warn({ reason: toErrorMessage(error) }, message);
        return this.confDir;
      },
    );
    const { dest, standalone } = await this.#generate(destDir);
    const { command, emptyConfig } = standalone!;
    const saved = previousRunDir && (await readFile(dest, 'utf8').catch(() => undefined));
    await replaceFile(dest, saved ? saved.replaceAll(previousRunDir, this.confDir) : emptyConfig);
    if (saved)
      log.info({ dest }, 'starting with the saved configuration; flags and certificates apply once the store responds');
    this.#toucher = setInterval(() => void touchAll(this.confDir), TOUCH_INTERVAL_MS).unref();
    const child = new SupervisedChild(command, undefined);
    this.#child = child;
    child.log = log;
    await child.reload();
    // If the proxy fails to start, it is restarted with the first rendered file, whose reload reports any failure.
    const isStarting = (): boolean => child.pid !== undefined && !existsSync(resolvePidFile(this.confDir));
    const endMs = performance.now() + START_MS_MAX;
    while (isStarting() && performance.now() < endMs && !signal.aborted) await sleep(POLL_MS, signal);
  }

  async close(): Promise<void> {
    clearInterval(this.#toucher);
    await this.#child?.stop();
    await rm(this.confDir, { recursive: true, force: true });
  }

  async #generate(destDir: string): Promise<ProxySetup> {
    const { name } = this.#choice;
    const standalone = { program: findProgram(name) ?? name, runDir: this.confDir, destDir };
    const setup = setUpProxy(name, { ...this.#choice, hasIpv6: hasIpv6(), standalone });
    for (const [path, text] of listSetupFiles(setup, this.confDir)) {
      await mkdir(dirname(path), { recursive: true });
      await writeFile(path, text);
    }
    return setup;
  }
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

/** Cleaners such as systemd-tmpfiles delete temporary files by age. */
async function touchAll(directory: string): Promise<void> {
  const now = new Date();
  const names = await readdir(directory, { recursive: true }).catch(() => []);
  await Promise.allSettled(['.', ...names].map((name) => utimes(join(directory, name), now, now)));
}

function findProgram(name: string): string | undefined {
  const directories = [...(process.env.PATH ?? '').split(delimiter).filter(Boolean), ...SYSTEM_DIRECTORIES];
  return directories.map((directory) => join(directory, name)).find((path) => existsSync(path));
}
