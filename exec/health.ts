/**
 * Tracks a wrapped command's health. The command is healthy while it listens on its port and its checks pass.
 */
import { networkInterfaces } from 'node:os';
import type { Check } from '../health-checks/check.ts';
import type { CommandCheckDefinition } from '../health-checks/definition.ts';
import type { CommandRun } from '../health-checks/shell-probe.ts';
import { sleep, waitForAbort } from '../lib/async/wait.ts';
import type { Environment } from '../lib/flags/environment.ts';
import type { Logger } from '../lib/log/log.ts';

export const PROBE_INTERVAL_MS = 50;
const PROBE_TIMEOUT_MS = 1_000;

/** Reports the health of a single run of the command, which was started with `env`, until `signal` is aborted. */
export type HealthWatch = (
  signal: AbortSignal,
  report: (isHealthy: boolean) => void,
  env: Environment,
) => Promise<void>;

/** Wraps the checks with a listener that reports whether they are all passing. */
export function observeChecks(checks: readonly Check[], report: (isHealthy: boolean) => void): Check[] {
  const passing = new Set(checks.filter(({ initiallyUp }) => initiallyUp));
  return checks.map((check) => ({
    ...check,
    onHealth(health) {
      if (health === 'up') passing.add(check);
      else passing.delete(check);
      report(passing.size === checks.length);
    },
  }));
}

/** Resolves with the first of `hosts` that accepts a connection. */
export async function findListeningHost(hosts: readonly string[], port: number): Promise<string | undefined> {
  // Loaded lazily, so that a command without a port starts faster.
  const [{ resolveAnyAddress: anyAddress }, { tcpProbe }] = await Promise.all([
    import('../health-checks/resolver.ts'),
    import('../health-checks/probes.ts'),
  ]);
  const probes = hosts.map((host) => tcpProbe({ host, port, tls: false, skipVerify: false }, anyAddress));
  const results = await Promise.allSettled(probes.map((probe) => probe.run(PROBE_TIMEOUT_MS)));
  return hosts.find((_, index) => results[index]!.status === 'fulfilled');
}

/** Watches the health of a command that is not checked by an agent. Returns undefined if there is nothing to check. */
export function watchLocalHealth(
  port: number | undefined,
  definitions: readonly CommandCheckDefinition[],
  log: Logger,
): HealthWatch | undefined {
  if (port === undefined && definitions.length === 0) return undefined;
  return async (signal, report, env) => {
    let ip = port === undefined ? '' : undefined;
    while (ip === undefined && !signal.aborted) {
      ip = await findListeningHost(listLocalAddresses(), port!);
      if (ip === undefined) await sleep(PROBE_INTERVAL_MS, signal);
    }
    if (ip === undefined) return;
    if (definitions.length === 0) report(true);
    await runChecks(definitions, { ip, port: port ?? 0 }, { signal, report, log, env });
  };
}

function listLocalAddresses(): string[] {
  const assigned = Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? []);
  return [...new Set(['127.0.0.1', ...assigned.filter(({ scopeid }) => !scopeid).map(({ address }) => address)])];
}

async function runChecks(
  definitions: readonly CommandCheckDefinition[],
  address: { ip: string; port: number },
  { signal, report, log, env }: CommandRun & { signal: AbortSignal; report(isHealthy: boolean): void },
): Promise<void> {
  const [{ makeCommandChecks }, { createGuardedResolver: guardedResolver }, { Heartbeats }, { RunningCheck }] =
    await Promise.all([
      import('../health-checks/definition.ts'),
      import('../health-checks/resolver.ts'),
      import('../health-checks/heartbeats.ts'),
      import('../health-checks/running-check.ts'),
    ]);
  const context = { resolve: guardedResolver(), heartbeats: new Heartbeats() };
  const checks = makeCommandChecks(definitions, { name: '', id: '', ...address }, context, { env, log });
  const running = observeChecks(checks, report).map((check) => {
    const run = new RunningCheck(check, () => {
      if (run.health === 'failing') log.warn({ check: check.probe.text, reason: run.reason }, 'health check failed');
      check.onHealth?.(run.health);
    });
    return run;
  });
  await waitForAbort(signal);
  for (const run of running) run.close();
}
