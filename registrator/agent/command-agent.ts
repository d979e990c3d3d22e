/**
 * `roster registrator exec`: runs a command as a service. The service is registered once the command is listening,
 * drained before a stop signal is forwarded, and deregistered when the command exits.
 */

import { basename } from 'node:path';
import type { KeyCalls } from '../../client/kv/key-calls.ts';
import type { NodeReporter } from '../../client/presence/node-reporter.ts';
import type { Updater } from '../../exec/config/updater.ts';
import {
  findListeningHost,
  type HealthWatch,
  observeChecks,
  PROBE_INTERVAL_MS,
  watchLocalHealth,
} from '../../exec/health.ts';
import { type CommandRegistration, EXIT_NOT_FOUND, Supervisor } from '../../exec/supervisor.ts';
import { type CommandCheckDefinition, makeCommandChecks } from '../../health-checks/definition.ts';
import type { CommandRun } from '../../health-checks/shell-probe.ts';
import { sleep } from '../../lib/async/wait.ts';
import type { Logger } from '../../lib/log/log.ts';
import type { SignalScope } from '../../lib/process/signal-routing.ts';
import { declareRoutes } from '../../model/routes/declaration.ts';
import { describeCrash, isCrash } from '../../model/services/exit-status.ts';
import { formatDefaultId, parseWeightAttribute } from '../../model/services/instance.ts';
import type { SourceContext } from '../definitions/source-context.ts';
import type { AgentService, ServiceChange } from '../service/service.ts';
import type { Sink } from '../service/sink.ts';
import type { Source } from '../sources/source.ts';
import type { CrashClient } from '../write/crash-writer.ts';
import { type AgentStore, startAgent } from './agent.ts';
import type { AgentOptions } from './agent-options.ts';
import { findOwnAddress } from './agent-options.ts';
import { OverrideWatch } from './overrides.ts';
import { type ReleaseDeps, SHUTDOWN_FLUSH_TIMEOUT_MS, waitForRelease } from './release-wait.ts';

export interface ExecOptions
  extends Pick<AgentOptions, 'hostname' | 'layouts' | 'ttlSeconds' | 'onChange' | 'address' | 'allowLoopback'> {
  command: readonly [string, ...string[]];
  /** TCP port that the command listens on. Also passed to the command in the PORT environment variable. */
  port: number;
  /** Default: the command's file name. */
  name?: string;
  id?: string;
  tags?: readonly string[];
  attrs?: Readonly<Record<string, string>>;
  routes?: readonly string[] | undefined;
  /** Health checks, which start once the command is listening. */
  checks?: readonly CommandCheckDefinition[];
  /** The minimum time between starting the drain and sending the stop signal to the command. */
  drainMs?: number;
  /** Replaces SIGTERM. */
  stopSignal?: NodeJS.Signals | undefined;
  /** Delay between the stop signal and SIGKILL. If undefined, SIGKILL is never sent. */
  killAfterMs?: number;
  signalScope?: SignalScope;
}

export type ExecDeps = AgentStore & {
  log: Logger;
  /** The store to read overrides from. */
  overrides?: KeyCalls | undefined;
  /** The store in which the load balancers confirm a drain. */
  balancers?: ReleaseDeps['store'];
  reporter?: NodeReporter | undefined;
  /** The store in which crashes are recorded. */
  crashes?: CrashClient | undefined;
  updater?: Updater | undefined;
  /** Source of signals, usually `process`. */
  signals: Pick<NodeJS.EventEmitter, 'on' | 'off'>;
  /** The command's standard streams. Defaults to `inherit`. */
  stdio?: 'inherit' | 'ignore';
  /** Inherited file descriptors to pass on to the command. */
  descriptors?: readonly number[] | undefined;
  /** Called once the command is listening and its service is registered as `up`. */
  onReady?: () => void;
};

/** Runs the command to completion. Resolves to its exit code, or to 128 + n if it was killed by signal n. */
export async function runExec(options: ExecOptions, deps: ExecDeps): Promise<number> {
  const { command, port, stopSignal, killAfterMs, signalScope } = options;
  const { log, updater, signals, stdio, descriptors } = deps;
  const service = buildCommandService(options);
  if (service === undefined)
    log.error({}, 'service not registered: this host has no externally reachable address; set --ip');
  const source = new CommandSource(service, options.checks ?? [], () => findOwnAddress(options));
  const markerWriter = `${options.hostname}/${service?.name}/${service?.id}`;
  let onUp = (): void => {};
  // `agent.ready` waits only for the first result of a check, which may be a failure.
  const up =
    service !== undefined && options.checks?.length ? new Promise<void>((resolve) => (onUp = resolve)) : undefined;
  const onChange = (change: ServiceChange): void => {
    options.onChange?.(change);
    if (change.kind !== 'down' && change.service.state === 'up') onUp();
  };
  const reportDrain = (): void => {
    if (source.isUp) updater?.onDrained(![...agent.services().values()].some(getsRequests));
  };
  const agent = await startAgent(
    {
      ...options,
      markerWriter,
      onChange,
      sources: [source],
      sweepUnleased: false,
      coalesceMs: 0,
      callTimeoutMs: SHUTDOWN_FLUSH_TIMEOUT_MS,
    },
    // The agent is in the middle of an update when it calls this.
    { ...deps, onDesiredChange: () => source.isUp && setImmediate(reportDrain) },
  );
  const overrides = deps.overrides && new OverrideWatch(deps.overrides, agent, log);
  deps.reporter?.addSources({ readers: () => ({ overrides: overrides?.freshness }) });
  void Promise.all([agent.ready, up]).then(() => deps.onReady?.());
  const watchHealth: HealthWatch = async (signal, report, env) => {
    const listening = await waitUntilListening(options, log, signal);
    if (listening === undefined || signal.aborted) return;
    source.register(listening, report, { env, log });
    // The agent checks only what it registers, but the rollout depends on the command's health in any case.
    if (service === undefined) await watchLocalHealth(port, options.checks ?? [], log)?.(signal, report, env);
  };
  const registration: CommandRegistration = {
    async drain(skip) {
      // An unregistered service has no clients to drain.
      if (source.drain()) await waitForRelease({ agent, store: deps.balancers, log }, options.drainMs ?? 0, skip);
    },
    onExit(status) {
      // A mistyped command must not leave a service behind that is named after the typo.
      const isTypo = status === EXIT_NOT_FOUND && options.name === undefined;
      const hasRoutes = service?.routes !== undefined;
      if (isCrash({ status, wasObserved: true, hasRoutes }) && !isTypo) source.noteCrash(status);
    },
    close: () => Promise.all([agent.close(), overrides?.close()]),
  };
  const env = { ...process.env, PORT: String(port) };
  return new Supervisor({
    command,
    env,
    updater,
    watchHealth,
    registration,
    stopSignal,
    killAfterMs,
    signalScope,
    log,
    signals,
    stdio,
    descriptors,
  }).run();
}

const getsRequests = ({ state, attrs }: AgentService): boolean => state === 'up' && parseWeightAttribute(attrs) > 0;

export function identifyService(options: ExecOptions): Pick<AgentService, 'id' | 'name'> {
  const name = options.name ?? basename(options.command[0]);
  return { id: options.id ?? formatDefaultId(options.hostname, name, options.port, 'tcp'), name };
}

function buildCommandService(options: ExecOptions): AgentService | undefined {
  const ip = findOwnAddress(options);
  if (ip === undefined) return undefined;
  return {
    ...identifyService(options),
    ip,
    port: options.port,
    protocol: 'tcp',
    state: 'up',
    tags: options.tags ?? [],
    attrs: options.attrs ?? {},
    ...declareRoutes(options.routes),
    origin: `exec:${options.command[0]}`,
  };
}

/** Provides the single service of a wrapped command. */
class CommandSource implements Source {
  readonly name = 'exec';
  readonly #checks: readonly CommandCheckDefinition[];
  readonly #findAddress: () => string | undefined;
  #service: AgentService | undefined;
  /** The address that the checks probe, and the callback for their results. Undefined unless the service is up. */
  #checkTarget: { readonly ip: string; readonly run: CommandRun; report(isHealthy: boolean): void } | undefined;
  #sink: Sink | undefined;
  /** Undefined once the start has been reported. */
  #startedMs: number | undefined = Date.now();
  #context: SourceContext | undefined;

  constructor(
    service: AgentService | undefined,
    checks: readonly CommandCheckDefinition[],
    findAddress: () => string | undefined,
  ) {
    this.#findAddress = findAddress;
    this.#service = service;
    this.#checks = checks;
  }

  get isUp(): boolean {
    return this.#checkTarget !== undefined;
  }

  start(sink: Sink, context: SourceContext): void {
    this.#sink = sink;
    this.#context = context;
  }

  /**
   * Called once the command is listening on `ip`. The checks probe that address, because the registered address may be
   * unreachable from this host.
   */
  register(ip: string, report: (isHealthy: boolean) => void, run: CommandRun): void {
    const [service, context] = [this.#service, this.#context];
    if (service !== undefined && context !== undefined) {
      const checks = makeCommandChecks(this.#checks, { ...service, ip }, context.checks, run);
      this.#service = { ...service, checks: observeChecks(checks, report) };
      if (this.#checks.length === 0 && ip !== this.#checkTarget?.ip) report(true);
    }
    this.#checkTarget = service && { ip, report, run };
    this.#set('up');
    this.#sink?.ready();
    this.#noteStart();
  }

  /** A command that crashes before it listens also replaces its predecessor, so that records do not pile up. */
  noteCrash(status: number): void {
    this.#noteStart();
    const event = { kind: 'crashed', atMs: Date.now(), subject: 'command', reason: describeCrash(status) } as const;
    if (this.#service !== undefined) this.#sink?.note?.(this.#service, event);
  }

  #noteStart(): void {
    const [service, atMs] = [this.#service, this.#startedMs];
    this.#startedMs = undefined;
    if (service !== undefined && atMs !== undefined) this.#sink?.note?.(service, { kind: 'started', atMs });
  }

  readdress(): void {
    const [service, checked, ip] = [this.#service, this.#checkTarget, this.#findAddress()];
    if (service === undefined || ip === undefined || ip === service.ip) return;
    this.#service = { ...service, ip };
    if (checked !== undefined) this.register(checked.ip === service.ip ? ip : checked.ip, checked.report, checked.run);
  }

  /** Returns false if the service was not up. */
  drain(): boolean {
    if (this.#checkTarget === undefined) return false;
    this.#checkTarget = undefined;
    // A restarted command must pass its checks again.
    this.#service &&= { ...this.#service, checks: [] };
    this.#set('draining');
    return true;
  }

  #set(state: 'up' | 'draining'): void {
    if (this.#service !== undefined) this.#sink?.set(this.#service.origin, [{ ...this.#service, state }]);
  }

  async close(): Promise<void> {}
}

/**
 * Resolves to the address on which the command accepts connections, or to undefined if aborted. The command must listen
 * on the host's address. If an IP address is configured, loopback is sufficient, because this host may be unable to
 * reach the configured address.
 */
async function waitUntilListening(options: ExecOptions, log: Logger, signal: AbortSignal): Promise<string | undefined> {
  const { port } = options;
  const configuredIp = options.address?.find((rule) => rule.kind === 'ip')?.ip;
  let warned = false;
  while (!signal.aborted) {
    // The address rules may select a specific interface, and the command may listen only on that interface.
    const host = findOwnAddress(options) ?? '127.0.0.1';
    const candidates = configuredIp === undefined ? [host, '127.0.0.1'] : [configuredIp, '127.0.0.1', '::1'];
    const listeningIp = await findListeningHost(candidates, port);
    if (listeningIp !== undefined && (configuredIp !== undefined || listeningIp === host)) return listeningIp;
    if (listeningIp !== undefined && !warned) {
      warned = true;
      log.warn(
        { port, host },
        'service not registered: the command is listening only on loopback; set --ip 127.0.0.1 to register that ' +
          'address',
      );
    }
    await sleep(PROBE_INTERVAL_MS, signal);
  }
  return undefined;
}
