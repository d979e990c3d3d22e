/**
 * The `roster confd` command: reads the settings, opens the backends, runs the renderer and returns the exit code.
 * Restarts the renderer when the settings are reloaded. The caller handles signals.
 */
import { resolveSrv } from 'node:dns/promises';
import { readTlsFiles } from '../../client/credentials/credential-files.ts';
import { Client } from '../../client/etcd/client.ts';
import { omitToken, takeEnvironment } from '../../client/flags/token-variable.ts';
import type { EtcdClient } from '../../client/kv/api.ts';
import { UsageError } from '../../core/util/usage-error.ts';
import { checkHook } from '../../lib/acme/dns-hook.ts';
import { readMacKey } from '../../lib/acme/external-account.ts';
import { type Logger, silentLogger, toErrorMessage } from '../../lib/log/log.ts';
import { checkPem } from '../../lib/tls/pem.ts';
import type { RendererHooks } from '../events.ts';
import { BackendError } from '../keys/backends/backend.ts';
import { SecretKeyFile } from '../keys/secret-key-file.ts';
import { PROXY_STOP_SIGNALS, StandaloneProxy } from '../proxies/standalone.ts';
import { OldWorkerKeeper } from '../reload/old-workers/keeper.ts';
import { SupervisedChildren } from '../reload/supervised-children.ts';
import type { AcceptedVersions } from '../render/accepted-templates.ts';
import { Renderer } from '../render/renderer.ts';
import { ReplicaFiles } from '../routes/certificates/replica-files.ts';
import { isReloadPending } from '../targets/target.ts';
import { TrafficMonitor } from '../traffic/traffic-monitor.ts';
import { checkConfiguration } from './check-configuration.ts';
import type { Monitor } from './monitor.ts';
import { type BackendDeps, type OpenedBackends, openBackends } from './open-backends.ts';
import type { Publisher } from './publisher.ts';
import { formatIdentity } from './renderer-identity.ts';
import { MissingKeysError, requireKeys, retryUntilAvailable } from './retry-keys.ts';
import { readSettings, type Settings } from './settings.ts';
import { formatUsage } from './settings-table.ts';
import { StatusServer } from './status-server.ts';

/** The command's input and output. Every field has a default. */
export interface ConfdIo {
  environment?: NodeJS.ProcessEnv;
  /** Writes help, reports and the --noop diff to stdout. */
  print?: (text: string) => void;
  /** Writes the files rendered by --stdout to stdout. */
  printBytes?: (bytes: Uint8Array) => void;
  /** Writes fatal errors to stderr. */
  complain?: (text: string) => void;
  /** Opens the log with the configured level and format. If absent, nothing is logged. */
  openLog?: (options: { level: Settings['logLevel']; format: Settings['logFormat'] }) => Logger;
  /** Overrides `openLog`. */
  log?: Logger;
  /** Overrides the client created from --node. The caller must close it. */
  client?: EtcdClient;
  /** Overrides the system DNS resolver. */
  resolveSrv?: BackendDeps['resolveSrv'];
  hooks?: RendererHooks;
  /** Called when every file has been rendered once or has failed. */
  onReady?: () => void;
  /** Called if the renderer will run until it is stopped. */
  onDaemon?: () => void;
  /** Called with `--proxy`, with additional signals that must stop the renderer. */
  onProxy?: (stopSignals: readonly NodeJS.Signals[]) => void;
  /** Called with a function that reloads all settings. */
  onReload?: (reload: () => Promise<void>) => void;
}

const EXIT_FAILED = 1;
const EXIT_USAGE = 2;
const EXIT_MISSING_KEYS = 3;

/** Validated settings, with their open backends and logger. */
interface Session {
  settings: Settings;
  backends: OpenedBackends;
  keyFile: SecretKeyFile | undefined;
  log: Logger;
}

/**
 * Runs the command and returns the exit code: 0 for success, 1 for a failure, 2 for invalid settings, 3 if required
 * keys did not appear in time. When `signal` fires, a running reload completes first.
 */
export async function runConfd(argv: readonly string[], signal: AbortSignal, given: ConfdIo = {}): Promise<number> {
  const environment = given.environment ?? takeEnvironment();
  const io = { ...given, environment };
  const print = io.print ?? ((text: string) => void process.stdout.write(text));
  const printError = io.complain ?? ((text: string) => void process.stderr.write(text));
  const children = new SupervisedChildren();
  const status = new StatusServer();
  const oldWorkers = new OldWorkerKeeper();
  let proxy: StandaloneProxy | undefined;
  try {
    if (argv[0] === 'status') {
      const { runStatus } = await import('./status-command.ts');
      return await runStatus(argv.slice(1), environment, print, printError);
    }
    const settings = await readSettings(argv, environment);
    if (settings === undefined) {
      print(formatUsage());
      return 0;
    }
    const isPreview = settings.checkConfig || settings.stdout || settings.noop || settings.syncOnly;
    proxy = settings.proxy && (await StandaloneProxy.create(settings.proxy));
    if (settings.checkConfig)
      return (await checkConfiguration(settings, omitToken(environment), print, proxy?.flag)) ? 0 : EXIT_FAILED;
    if (!settings.onetime) io.onDaemon?.();
    if (proxy !== undefined) io.onProxy?.(PROXY_STOP_SIGNALS);
    // In daemon mode, wait indefinitely for DNS.
    const limitMs = settings.onetime ? settings.timeoutMs : Number.POSITIVE_INFINITY;
    // Started first, because finding the store can take indefinitely.
    if (proxy !== undefined && !isPreview) {
      await proxy.start(settings.stateDir, isReloadPending, environment, openLog(settings, io), signal);
      await openMonitor(settings, { status, proxy });
    }
    return await runSessions(await openSession(settings, limitMs, signal, io, true), argv, signal, io, {
      children,
      oldWorkers,
      proxy,
      status,
    });
  } catch (error) {
    if (error instanceof UsageError) {
      printError(`roster confd: ${error.message}\nRun roster confd --help for a list of flags.\n`);
      return EXIT_USAGE;
    }
    if (!(error instanceof BackendError)) throw error;
    printError(`roster confd: ${error.message}\n`);
    return EXIT_FAILED;
  } finally {
    await status.close();
    await oldWorkers.close();
    await children.stopOrphans();
    await proxy?.close();
  }
}

/**
 * Opens the log and the backends, retrying transient failures for up to `limitMs`. Rejects with a {@link UsageError} or
 * a {@link BackendError}.
 */
async function openSession(
  settings: Settings,
  limitMs: number,
  signal: AbortSignal,
  io: ConfdIo,
  isFirst = false,
): Promise<Session> {
  const log = openLog(settings, io);
  // A load balancer that has stored certificates must keep serving them, so it only reports these files.
  const hasCopies = !settings.onetime && isFirst && new ReplicaFiles(settings.stateDir, settings.https.group).exists;
  const keyFile = await readKeyFile(settings, hasCopies, log);
  if (!hasCopies) checkAcmeFiles(settings);
  const deps = {
    keyFile,
    environment: omitToken(io.environment ?? process.env),
    client: io.client,
    resolveSrv: io.resolveSrv ?? resolveSrv,
  };
  const opened = await retryUntilAvailable(() => openBackends(settings, deps, log), limitMs, signal, log);
  for (const warning of settings.warnings) log.warn({}, warning);
  return { settings, backends: opened, keyFile, log };
}

function openLog({ logLevel: level, logFormat: format }: Settings, io: ConfdIo): Logger {
  return io.log ?? io.openLog?.({ level, format }) ?? silentLogger;
}

async function readKeyFile(
  { secretKeyFile }: Settings,
  mayWait: boolean,
  log: Logger,
): Promise<SecretKeyFile | undefined> {
  if (secretKeyFile === undefined) return undefined;
  if (mayWait) return SecretKeyFile.readOrWait(secretKeyFile, log);
  return SecretKeyFile.read(secretKeyFile, log).catch((error: unknown) => {
    throw new UsageError(toErrorMessage(error));
  });
}

function checkAcmeFiles({ https }: Settings): void {
  const { caFile, dns, externalAccount } = https.acme ?? {};
  const check = (flag: string, read: () => unknown): void => {
    try {
      read();
    } catch (error) {
      throw new UsageError(`${flag}: ${toErrorMessage(error)}`);
    }
  };
  if (caFile !== undefined) check('--acme-ca-file', () => checkPem(readTlsFiles({ ca: caFile })));
  if (externalAccount !== undefined) check('--acme-eab-key-file', () => readMacKey(externalAccount.keyFile));
  const hookProblem = dns && checkHook(dns.hook);
  if (hookProblem !== undefined) throw new UsageError(`--acme-dns-hook: ${hookProblem}`);
}

/** Runs sessions in sequence. Reloading the settings ends the current session and starts the next. */
async function runSessions(
  first: Session,
  argv: readonly string[],
  signal: AbortSignal,
  io: ConfdIo,
  processes: Processes,
): Promise<number> {
  let session = first;
  let next: Session | undefined;
  let restart = new AbortController();
  const reload = async (): Promise<void> => {
    const { log } = session;
    try {
      const settings = (await readSettings(argv, io.environment ?? process.env))!;
      const fresh = await openSession({ ...settings, onetime: false }, settings.timeoutMs, signal, io);
      next?.backends.close();
      next = fresh;
      log.info(
        {},
        'config file and certificates reloaded; changes to flags or environment variables require a restart',
      );
      restart.abort();
    } catch (error) {
      log.error({ error: toErrorMessage(error) }, 'cannot reload the configuration; keeping the previous settings');
    }
  };
  let reloads = Promise.resolve();
  io.onReload?.(() => {
    if (!session.settings.onetime) reloads = reloads.then(reload);
    return reloads;
  });
  const accepted: AcceptedVersions = new Map();
  for (;;) {
    const publisher = await openPublisher(session);
    try {
      const monitor = await openMonitor(session.settings, processes);
      const running = { ...session, ...processes, accepted, stopping: signal, publisher };
      const code = await runSession(running, AbortSignal.any([signal, restart.signal]), io, monitor);
      if (signal.aborted || next === undefined) return code;
    } finally {
      if (next !== undefined && !isSameReporter(session.settings, next.settings)) await publisher?.reporter?.close();
      // Leave the published keys in place if another session will replace them.
      await publisher?.close(next !== undefined && !signal.aborted);
      session.backends.close();
    }
    restart = new AbortController();
    session = next;
    next = undefined;
  }
}

/** These outlive a session. */
interface Processes {
  children: SupervisedChildren;
  oldWorkers: OldWorkerKeeper;
  proxy: StandaloneProxy | undefined;
  status: StatusServer;
}

async function openMonitor(
  settings: Settings,
  { status, proxy }: Pick<Processes, 'status' | 'proxy'>,
): Promise<Monitor | undefined> {
  const monitor = await status.configure(settings);
  monitor?.watchProxy(settings.onetime || settings.noop ? undefined : settings.routeProbePort, proxy);
  return monitor;
}

interface RunningSession extends Session, Processes {
  accepted: AcceptedVersions;
  stopping: AbortSignal;
  publisher: Publisher | undefined;
}

async function openPublisher({ settings, backends, log }: Session): Promise<Publisher | undefined> {
  const { publish, onetime, nodeName } = settings;
  if (publish === 'none' || onetime || backends.store === undefined) return undefined;
  const { Publisher } = await import('./publisher.ts');
  const { NodeReporter } = await import('../../client/presence/node-reporter.ts');
  const { TrafficReports } = await import('../traffic/traffic-reports.ts');
  const identity = formatIdentity(settings);
  const reporter =
    backends.store instanceof Client
      ? new NodeReporter(backends.store, { node: nodeName, role: 'renderer', identity, log })
      : undefined;
  return new Publisher(backends.store, {
    node: nodeName,
    labels: settings.labels,
    identity,
    withOutput: publish === 'output',
    decision: backends.publishDecision,
    reporter,
    traffic: settings.noop ? undefined : new TrafficReports(backends.store, { node: nodeName, identity, log }),
    log,
  });
}

/**
 * Whether the next session takes over the node record. If not, the record must be removed, or the renderer would be
 * listed as unreachable.
 */
function isSameReporter(before: Settings, after: Settings): boolean {
  return (
    after.publish !== 'none' && before.nodeName === after.nodeName && formatIdentity(before) === formatIdentity(after)
  );
}

async function runSession(
  session: RunningSession,
  signal: AbortSignal,
  io: ConfdIo,
  monitor: Monitor | undefined,
): Promise<number> {
  const { settings } = session;
  if (settings.onetime) return renderOnce(session, signal, io, monitor);
  const mode = settings.watch ? 'watch' : 'poll';
  const renderer = createRenderer(session, io, monitor);
  let traffic: TrafficMonitor | undefined;
  const startCounting = (publishes: boolean): void => {
    if (!signal.aborted) traffic = watchTraffic(renderer, session, publishes, monitor);
  };
  const { publishDecision } = session.backends;
  if (publishDecision === undefined) startCounting(true);
  else void publishDecision.then(startCounting);
  if (!settings.noop && !settings.syncOnly) session.oldWorkers.watch(renderer, session.log);
  monitor?.watchOldWorkers(session.oldWorkers);
  try {
    await renderer.run({ mode, intervalMs: settings.intervalMs }, signal);
  } finally {
    await traffic?.close();
  }
  return 0;
}

/** Requests are counted only if the results are published or exported. */
function watchTraffic(
  renderer: Renderer,
  { settings, log, publisher }: RunningSession,
  publishes: boolean,
  monitor: Monitor | undefined,
): TrafficMonitor | undefined {
  const reports = publishes ? publisher?.traffic : undefined;
  if (settings.noop || (reports === undefined && monitor === undefined)) return undefined;
  const traffic = new TrafficMonitor(renderer, log, reports);
  reports?.follow(renderer, traffic);
  monitor?.watchTraffic(traffic);
  return traffic;
}

async function renderOnce(
  session: RunningSession,
  signal: AbortSignal,
  io: ConfdIo,
  monitor: Monitor | undefined,
): Promise<number> {
  const { settings, backends, log } = session;
  const outputs = new Map<string, Uint8Array>();
  const show = settings.stdout ? (dest: string, content: Uint8Array) => void outputs.set(dest, content) : undefined;
  const attempt = async () => {
    await requireKeys(backends.open, settings.require, signal, log);
    return createRenderer(session, io, monitor, show).once(signal);
  };
  try {
    const failed = await retryUntilAvailable(attempt, settings.timeoutMs, signal, log);
    printFiles(outputs, io.printBytes ?? ((bytes) => void process.stdout.write(bytes)));
    if (failed > 0) log.error({ failed }, 'some files could not be rendered');
    return failed > 0 ? EXIT_FAILED : 0;
  } catch (error) {
    log.error({ error: toErrorMessage(error) }, 'rendering failed');
    return error instanceof MissingKeysError ? EXIT_MISSING_KEYS : EXIT_FAILED;
  }
}

/** Prints a single file verbatim, or several files with `head`-style headers. */
function printFiles(files: ReadonlyMap<string, Uint8Array>, print: (bytes: Uint8Array) => void): void {
  for (const [dest, content] of [...files].sort(([a], [b]) => (a < b ? -1 : 1))) {
    if (files.size > 1) print(Buffer.from(`==> ${dest} <==\n`));
    print(content);
  }
}

function createRenderer(
  { settings, backends, keyFile, log, children, proxy, accepted, stopping, publisher }: RunningSession,
  io: ConfdIo,
  monitor: Monitor | undefined,
  show?: (dest: string, content: Uint8Array) => void,
): Renderer {
  const renderer = new Renderer(backends.open, {
    confDir: settings.proxy?.confDir ?? settings.confDir,
    proxy: proxy?.flag,
    stateDir: settings.stateDir,
    templates: settings.templates,
    prefix: settings.prefix,
    prefixMode: settings.prefixMode,
    noop: settings.noop || settings.stdout,
    syncOnly: settings.syncOnly,
    keepStageFile: settings.keepStageFile,
    allowEmptyServices: settings.allowEmptyServices,
    allowEncrypted: settings.allowEncrypted,
    keyFile,
    services: backends.services,
    rolloutStore: backends.store && !settings.onetime ? { client: backends.store, node: settings.nodeName } : undefined,
    timing: settings.wait ? { waitMinMs: settings.wait.minMs, waitMaxMs: settings.wait.maxMs, leadingEdge: false } : {},
    children,
    accepted,
    stopping,
    log,
    print: io.print ?? ((text) => void process.stdout.write(text)),
    hooks: monitor?.createHooks(io.hooks) ?? io.hooks ?? {},
    ...(settings.backends.includes('env') ? { environment: omitToken(io.environment ?? process.env) } : {}),
    ...(show === undefined ? {} : { onOutput: show }),
    ...(publisher === undefined ? {} : { publisher }),
    ...(io.onReady === undefined ? {} : { onReady: io.onReady }),
  });
  monitor?.watch(renderer);
  publisher?.reporter?.addSources({
    readers: () => ({ renderer: renderer.freshness }),
    holds: () => renderer.holds ?? [],
  });
  return renderer;
}
