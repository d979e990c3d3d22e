/**
 * Waits until the load balancers have applied a deploy's changes. A team may not read the renderers' reports, so it relies on
 * their copies under its service's name, which cover only routes.
 */
import { isPermitted } from '../../../client/kv/denial.ts';
import { prefixRange } from '../../../client/kv/key.ts';
import { get } from '../../../client/kv/txn.ts';
import { sleep } from '../../../lib/async/wait.ts';
import { formatDuration } from '../../../lib/flags/duration.ts';
import type { InstanceStatus } from '../../../model/fleet/instance-status.ts';
import { NODES_PREFIX } from '../../../model/fleet/node-record.ts';
import { isSameList } from '../../../model/fleet/rendered.ts';
import { groupBy } from '../../../model/grouping.ts';
import { PUBLISHED_PREFIX } from '../../../model/renderer-report.ts';
import { DEFAULT_TIMEOUT_MS } from '../../../model/routes/options.ts';
import { findHoldup, NO_BALANCER_REASON } from '../../../model/traffic/holdup.ts';
import type { ServiceRoutes } from '../../../model/traffic/records.ts';
import { CommandError, type Context } from '../../context/context.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { CONTAINER_DRAIN_CHANGE, waitUntilApplied } from './change.ts';
import { findLongestTimeout } from './open-requests.ts';
import { readFleet } from './read-fleet.ts';
import { readTraffic } from './read-traffic.ts';
import { listInstanceRecords } from './rendered-files.ts';
import { waitForService } from './wait.ts';

const POLL_MS = 200;

async function mayReadReports({ client, call }: Context): Promise<boolean> {
  const reads = [PUBLISHED_PREFIX, NODES_PREFIX].map((prefix) => isPermitted(client, get(prefixRange(prefix)), call));
  return (await Promise.all(reads)).every(Boolean);
}

/** Resolves with the last holdup if the time runs out. */
async function poll<T>(
  context: Context,
  service: string,
  timeoutMs: number,
  find: (balancers: readonly ServiceRoutes[]) => Promise<T | undefined> | T | undefined,
): Promise<T | undefined> {
  const untilMs = performance.now() + timeoutMs;
  // A renderer that restarts removes its record, while its proxy keeps running.
  let known: readonly ServiceRoutes[] = [];
  for (;;) {
    const current = (await readTraffic(context, service)).verdicts.filter(({ routes }) => routes.length > 0);
    known = [...current, ...known.filter(({ node }) => !current.some((each) => each.node === node))];
    const holdup = await find(known);
    if (holdup === undefined || performance.now() >= untilMs) return holdup;
    await sleep(POLL_MS, context.io.signal);
  }
}

function createTimeoutError(timeoutMs: number, reason: string): CommandError {
  const error = new CommandError(`timed out after ${formatDuration(timeoutMs)}: ${sanitizeForTerminal(reason)}`);
  if (reason === NO_BALANCER_REASON)
    error.hint = `a service without routes needs read permission on ${PUBLISHED_PREFIX} and ${NODES_PREFIX}`;
  return error;
}

/** Also waits until the instances are healthy. */
export async function waitUntilAdded(
  context: Context,
  service: string,
  ids: readonly string[],
  timeout: number,
): Promise<void> {
  const rendered = await mayReadReports(context);
  await waitForService(context, service, ids, { healthy: 1, rendered, timeout });
  if (rendered) return;
  const reason = await poll(context, service, timeout, async (balancers) => {
    const records = listInstanceRecords(
      await readFleet(context, { services: [service], required: ['instances'] }),
      service,
    );
    const behind = balancers.find(({ applied }) => applied === undefined || !isSameList(applied, records));
    return balancers.length === 0 ? NO_BALANCER_REASON : behind && `${behind.node} has not applied the new instances`;
  });
  if (reason !== undefined) throw createTimeoutError(timeout, reason);
}

/** The instances must be drained. Without `timeout`, their open requests get the timeout of their routes. */
export async function waitUntilRemoved(
  context: Context,
  instances: readonly InstanceStatus[],
  timeout?: number,
): Promise<void> {
  if (await mayReadReports(context)) {
    await waitUntilApplied(context, instances, CONTAINER_DRAIN_CHANGE, {
      wait: true,
      ...(timeout !== undefined && { timeout }),
    });
    return;
  }
  const routed = instances.flatMap(({ instance }) => (instance?.routes?.length ? instance : []));
  for (const [service, own] of groupBy(routed, ({ name }) => name)) {
    const timeoutMs = timeout ?? Math.max(DEFAULT_TIMEOUT_MS, ...own.map(findLongestTimeout));
    const holdup = await poll(context, service, timeoutMs, (balancers) =>
      findHoldup(
        balancers,
        own.map(({ id }) => id),
      ),
    );
    if (holdup === undefined) continue;
    if (!holdup.isRemoved) throw createTimeoutError(timeoutMs, holdup.reason);
    context.warn(`Warning: stopped waiting after ${formatDuration(timeoutMs)}: ${sanitizeForTerminal(holdup.reason)}`);
  }
}
