/** Waits until the load balancers have let go of instances that are about to stop. */
import { isDenial } from '../../client/kv/denial.ts';
import { decodeText } from '../../client/kv/key.ts';
import type { KeyCalls } from '../../client/kv/key-calls.ts';
import { RosterError } from '../../core/errors.ts';
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import { sleep } from '../../lib/async/wait.ts';
import type { Logger } from '../../lib/log/log.ts';
import { groupBy } from '../../model/grouping.ts';
import { declaresRoutes } from '../../model/routes/claims.ts';
import { findHoldup } from '../../model/traffic/holdup.ts';
import { formatTrafficKey, parseTrafficRecord, type ServiceRoutes } from '../../model/traffic/records.ts';
import type { AgentService } from '../service/service.ts';
import type { RunningAgent } from './agent.ts';

/** Docker kills a container 10 s after its stop signal, and the program needs time to exit. */
export const RELEASE_WAIT_MS_MAX = 7_000;
/** Enough for a renderer to reload a proxy. No one confirms that for an instance without routes. */
export const DEFAULT_DRAIN_MS = 1_000;
export const SHUTDOWN_FLUSH_TIMEOUT_MS = 2_000;
const POLL_MS = 100;

export interface ReleaseDeps {
  readonly agent: Pick<RunningAgent, 'flush' | 'services'>;
  /** Undefined if the store is Redis, which has no routes. */
  readonly store: Pick<KeyCalls, 'getPrefix'> | undefined;
  readonly log: Logger;
}

/** Call it once the agent's instances are draining. It takes at least `drainMs`, unless `skip` aborts. */
export async function waitForRelease(deps: ReleaseDeps, drainMs: number, skip: AbortSignal): Promise<void> {
  const { agent, store, log } = deps;
  const deadlineMs = performance.now() + RELEASE_WAIT_MS_MAX;
  const routed = groupBy([...agent.services().values()].filter(declaresRoutes), ({ name }) => name);
  const isWritten = await agent.flush(SHUTDOWN_FLUSH_TIMEOUT_MS);
  if (!isWritten) log.warn({}, `no response from the cluster within ${SHUTDOWN_FLUSH_TIMEOUT_MS} ms; stopping anyway`);
  if (skip.aborted) return;
  log.info({ drainMs }, 'draining the service before stopping');
  const confirm = async ([service, instances]: [string, AgentService[]]): Promise<void> => {
    const reason = store && isWritten ? await pollBalancers(store, service, instances, deadlineMs, skip) : undefined;
    if (reason === undefined || skip.aborted) return;
    log.warn(
      { service, reason },
      `the drain was not confirmed within ${RELEASE_WAIT_MS_MAX / 1_000} s; stopping anyway`,
    );
  };
  await Promise.all([sleep(drainMs, skip), ...[...routed].map(confirm)]);
}

/** Resolves to what was still missing at the deadline. */
async function pollBalancers(
  store: NonNullable<ReleaseDeps['store']>,
  service: string,
  instances: readonly AgentService[],
  deadlineMs: number,
  signal: AbortSignal,
): Promise<string | undefined> {
  const prefix = formatTrafficKey(service, 'routes', '');
  // A renderer that restarts removes its record, while its proxy keeps running.
  const balancers = new Map<string, ServiceRoutes>();
  let reason: string | undefined = 'the cluster did not respond';
  while (!signal.aborted && performance.now() < deadlineMs) {
    try {
      const { kvs } = await store.getPrefix(prefix, { signal, timeoutMs: Math.ceil(deadlineMs - performance.now()) });
      for (const { key, value } of kvs) {
        const record = parseTrafficRecord(byteStringToUtf8(key), decodeText(value));
        if (record?.kind === 'routes' && record.routes.length > 0) balancers.set(key, record);
      }
      reason = findHoldup(
        [...balancers.values()],
        instances.map(({ id }) => id),
      )?.reason;
      if (reason === undefined) break;
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      if (isDenial(error)) reason = `the user needs read permission on ${prefix}`;
    }
    await sleep(POLL_MS, signal);
  }
  return reason;
}
