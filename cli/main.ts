/** Entry point of `roster`. Dispatches commands, and turns their results and errors into exit codes. */

import { takeEnvironment } from '../client/flags/token-variable.ts';
import { RosterError } from '../core/errors.ts';
import { utf8ToText } from '../core/util/bytes.ts';
import { findSimilarNames } from '../core/util/similar-names.ts';
import { UsageError } from '../core/util/usage-error.ts';
import { REPLACEMENT_CHARACTER, readArgumentBytes } from '../lib/cli/raw-process.ts';
import { handleOutputErrors } from '../lib/cli/standard-streams.ts';
import { checkForComment } from '../lib/flags/environment.ts';
import { requireSupportedPlatform } from '../lib/host/platform.ts';
import { listInheritedDescriptors } from '../lib/process/descriptors.ts';
import { signalToExitCode } from '../lib/process/stop-requests.ts';
import type { AgentCliContext } from '../registrator/cli/context.ts';
import { createLogger } from '../server/config/log.ts';
import { formatServeHelp } from '../server/config/serve-help.ts';
import { ETCD_VERSION, ROSTER_COMMIT, ROSTER_VERSION } from '../server/config/version.ts';
import { DEV_HELP, ROSTER_HELP } from './help.ts';
import {
  connectServiceManager,
  createStopSignal,
  exitOnSignals,
  onHangup,
  STOP_SIGNALS,
  setUpService,
  stopWhenOutputCloses,
} from './lifecycle.ts';
import { runMember } from './run-member.ts';

const EXIT_FAILURE = 1;
const EXIT_USAGE = 2;
/**
 * Maximum time that a restarting agent may take to exit. A hung health check must not use up the TTL of its
 * registrations.
 */
const HANDOVER_EXIT_MS = 500;

type Command = (args: string[]) => Promise<number>;

const commands: Readonly<Record<string, Command>> = {
  serve,
  dev,
  registrator: (args) =>
    runWithOwnSignals(args, async () => {
      const { runRegistrator } = await import('../registrator/cli/cli.ts');
      (await import('./v8-settings.ts')).tuneV8ForReader('agent');
      return runRegistrator;
    }),
  exec: (args) => runWithOwnSignals(args, async () => (await import('../exec/cli/cli.ts')).runExecCli),
  async confd(args) {
    if (args.some((arg) => /^--?version$/.test(arg))) return commands.version!([]);
    requireSupportedPlatform('the renderer');
    const { signal, manager, onReady } = await setUpService();
    // Otherwise a service that the renderer runs or reloads, such as HAProxy, would report its own state to the service
    // manager as the renderer's.
    for (const name of ['NOTIFY_SOCKET', 'WATCHDOG_USEC', 'WATCHDOG_PID']) delete process.env[name];
    const { runConfd } = await import('../confd/cli/cli.ts');
    (await import('./v8-settings.ts')).tuneV8ForReader('renderer');
    const onReload = (reload: () => Promise<void>) => onHangup(manager, reload);
    const onProxy = (names: readonly NodeJS.Signals[]): void => {
      for (const name of names) process.on(name, () => process.emit('SIGTERM', 'SIGTERM'));
    };
    return runConfd(args, signal, {
      onReady,
      openLog: createLogger,
      onReload,
      onProxy,
      onDaemon: stopWhenOutputCloses,
    });
  },
  async gateway(args) {
    const { signal, onReady } = await setUpService();
    const { runGateway } = await import('../server/programs/tcp-gateway/command.ts');
    return runGateway(args, signal, onReady);
  },
  async 'grpc-proxy'(args) {
    const { signal, onReady } = await setUpService();
    const { runGrpcProxy } = await import('../server/programs/grpc-proxy/command.ts');
    return runGrpcProxy(args, signal, onReady);
  },
  async snapshot(args) {
    const { runSnapshotCommand } = await import('../server/programs/snapshot/snapshot.ts');
    return printOutput(await runSnapshotCommand(args, undefined, (line) => void process.stderr.write(`${line}\n`)));
  },
  async convert(args) {
    const { runConvertCommand } = await import('../server/programs/convert.ts');
    return printOutput(await runConvertCommand(args, (line) => void process.stderr.write(`roster: ${line}\n`)));
  },
  async recover(args) {
    const { runRecoverCommand } = await import('../server/programs/recover.ts');
    return printOutput(await runRecoverCommand(args));
  },
  async init(args) {
    const { runInit } = await import('./init/command.ts');
    return printOutput(await runInit(args));
  },
  async tls(args) {
    const { runTls } = await import('../server/programs/tls/command.ts');
    return printOutput(await runTls(args, takeEnvironment()));
  },
  async join(args) {
    exitOnSignals();
    const { runJoin } = await import('../server/programs/join/command.ts');
    await runJoin(args, takeEnvironment(), (line) => void printOutput(`${line}\n`));
    return 0;
  },
  async config(args) {
    const { runConfigCommand } = await import('../server/programs/config.ts');
    return printOutput(runConfigCommand(args, process.env));
  },
  version: async () =>
    printOutput(
      `roster ${ROSTER_VERSION}\netcd API ${ETCD_VERSION}\nnode ${process.version}\ncommit ${ROSTER_COMMIT || 'unknown'}\n`,
    ),
  help: async () => printOutput(ROSTER_HELP),
};

/** For commands that handle stop signals themselves once they are loaded. */
async function runWithOwnSignals(
  args: string[],
  load: () => Promise<(args: string[], context: AgentCliContext) => Promise<number>>,
): Promise<number> {
  const descriptors = listInheritedDescriptors();
  const removeExitHandlers = exitOnSignals();
  const run = await load();
  const manager = await connectServiceManager();
  removeExitHandlers();
  // The command installs its own handlers for graceful shutdown. Remove these on the first signal so that a second
  // signal terminates the process.
  const stopping = (signal: NodeJS.Signals) => {
    for (const name of STOP_SIGNALS) process.off(name, stopping);
    // The command has started nothing before it installs its handlers, and would never learn of this signal.
    if (process.listenerCount(signal) === 0) process.exit(signalToExitCode(signal));
    manager.notifyStopping();
  };
  for (const name of STOP_SIGNALS) process.on(name, stopping);
  const onHandedOver = (): void => void setTimeout(() => process.exit(0), HANDOVER_EXIT_MS).unref();
  // roster-registrator-shutdown.service waits for this text.
  const onDrained = (): void => manager.status('drained');
  return run(args, {
    onReady: () => manager.notifyReady(),
    onHandedOver,
    onDrained,
    descriptors,
    openLog: createLogger,
  });
}

function printOutput(text: string): number {
  process.stdout.write(text);
  return 0;
}

async function serve(args: string[]): Promise<number> {
  if (args.some((arg) => /^--?(?:help|h)$/.test(arg))) return printOutput(formatServeHelp());
  if (args.some((arg) => /^--?version$/.test(arg))) return commands.version!([]);
  return (await runMember(args)) ? 0 : EXIT_FAILURE;
}

async function dev(args: string[]): Promise<number> {
  if (args.some((arg) => /^--?(?:help|h)$/.test(arg))) return printOutput(DEV_HELP);
  if (args.length > 0) throw new UsageError(`roster dev takes no arguments, got ${JSON.stringify(args[0])}`);
  const { runDev } = await import('./dev/dev.ts');
  stopWhenOutputCloses();
  await runDev(createStopSignal([...STOP_SIGNALS, 'SIGHUP']));
  return 0;
}

async function startDemoService(): Promise<number> {
  const { runDemoService } = await import('./dev/demo-service.ts');
  await runDemoService(process.env);
  return 0;
}

async function startDemoOrders(): Promise<number> {
  const { runOrdersApp } = await import('./dev/orders-app.ts');
  await runOrdersApp(process.env);
  return 0;
}

/** Node.js has already replaced any invalid UTF-8 bytes, so all that can be done is to warn. */
function warnAboutInvalidUtf8(argv: readonly string[]): void {
  if (!argv.some((arg) => arg.includes(REPLACEMENT_CHARACTER))) return;
  readArgumentBytes(argv)?.forEach((bytes, i) => {
    if (utf8ToText(bytes) !== undefined) return;
    process.stderr.write(
      `roster: argument ${i + 1} is not valid UTF-8; interpreting it as ${JSON.stringify(argv[i])}\n`,
    );
  });
}

/** A member checks its `ETCD_` variables itself, along with those from --env-file. */
function warnAboutComments(): void {
  const variables = Object.entries(process.env).filter(([name]) => /^(?:ETCDCTL|CONFD|REGISTRATOR)_/.test(name));
  for (const warning of variables.flatMap(([name, value]) => checkForComment(name, value))) {
    process.stderr.write(`roster: ${warning}\n`);
  }
}

async function main(argv: string[]): Promise<number> {
  const [first = 'help', ...rest] = argv;
  // `roster help serve` is `roster serve --help`.
  if (first === 'help' && rest.length > 0) return main([...rest, '--help']);
  if (/^--?(?:help|h)$/.test(first)) return printOutput(ROSTER_HELP);
  if (/^--?version$/.test(first)) return commands.version!([]);
  // `roster --data-dir X` means `roster serve --data-dir X`, so that unit files for etcd keep working.
  if (first.startsWith('-')) return serve(argv);
  // Internal to `roster dev`, so they are omitted from the help text.
  if (first === 'demo-service') return startDemoService();
  if (first === 'demo-orders') return startDemoOrders();
  const command = Object.hasOwn(commands, first) ? commands[first] : undefined;
  if (command === undefined) {
    const [closest] = findSimilarNames(first, Object.keys(commands));
    const guess = closest === undefined ? '' : `: did you mean ${closest}?`;
    throw new UsageError(`unknown command ${JSON.stringify(first)}${guess}`);
  }
  return command(rest);
}

function handleFatalError(error: unknown): void {
  if (error instanceof UsageError) {
    process.stderr.write(
      `roster: ${error.message}\nRun roster help to list commands, or roster COMMAND --help to list flags.\n`,
    );
    process.exitCode = EXIT_USAGE;
  } else if (error instanceof RosterError) {
    process.stderr.write(`roster: ${error.message}\n`);
    process.exitCode = EXIT_FAILURE;
  } else throw error;
}

handleOutputErrors('roster');

const argv = process.argv.slice(2);
warnAboutInvalidUtf8(argv);
warnAboutComments();
// Applies if the event loop drains before the command finishes, which would be a bug.
process.exitCode = EXIT_FAILURE;
// The standalone binary bundles this file as CommonJS, which has no top-level `await`.
main(argv).then((code) => {
  process.exitCode = code;
}, handleFatalError);
