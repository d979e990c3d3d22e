/** The last step of `drain --wait`: waits until the proxies have no connection to the drained instances. */
import { formatDuration } from '../../../lib/flags/duration.ts';
import { groupBy } from '../../../model/grouping.ts';
import { DEFAULT_TIMEOUT_MS } from '../../../model/routes/options.ts';
import { parseDeclaredRoutes } from '../../../model/routes/route.ts';
import { isOutOfService } from '../../../model/services/catalog.ts';
import type { Instance, InstanceName } from '../../../model/services/instance.ts';
import { CommandError, type Context } from '../../context/context.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { formatNameList, formatQuantity } from './format.ts';
import { type FleetReadScope, type FleetView, readFleet } from './read-fleet.ts';
import { listInstanceRecords, listRenderedFiles, listReports } from './rendered-files.ts';
import { type PollVerdict, pollUntil } from './wait-until.ts';

/** What one renderer reports about one drained instance. */
interface Link {
  readonly node: string;
  readonly name: string;
  readonly id: string;
  /** `uncounted` if the renderer cannot tell, and `pending` if it cannot tell yet. */
  readonly connections: number | 'pending' | 'uncounted';
}

/**
 * A request and a stream look alike, so each instance gets the longest timeout of its routes, after which this warns and
 * goes on. It rejects if `deadline`, which is that of `--timeout`, comes first.
 */
export async function waitForOpenRequests(
  context: Context,
  scope: FleetReadScope,
  targets: readonly InstanceName[],
  deadline: { readonly timeoutMs: number; readonly atMs: number } | undefined,
): Promise<void> {
  const startMs = performance.now();
  const first = await readFleet(context, scope);
  const drained = listDrained(first, targets);
  const uncounted = listLinks(first, drained).filter(({ connections }) => connections === 'uncounted');
  if (uncounted.length > 0)
    context.warn(`Warning: requests from ${listNames(uncounted, 'node')} may still be open; they cannot be counted`);
  for (const [limitMs, instances] of [...groupBy(drained, findLongestTimeout)].sort(([a], [b]) => a - b)) {
    let isAnnounced = false;
    const endMs = Math.min(startMs + limitMs, deadline?.atMs ?? Number.POSITIVE_INFINITY);
    const verdict = await pollUntil(context, scope, endMs - performance.now(), (view): PollVerdict<undefined> => {
      const doubt = findDoubt(view, instances);
      if (doubt !== undefined) return { state: 'failed', reason: doubt };
      const links = followLinks(first, view, listDrained(view, instances));
      const open = describeOpen(links);
      if (open !== undefined && !isAnnounced) context.warn(`Waiting up to ${formatDuration(limitMs)} for ${open}.`);
      isAnnounced ||= open !== undefined;
      if (open !== undefined) return { state: 'pending', reason: open };
      const pending = links.filter(({ connections }) => connections === 'pending');
      if (pending.length === 0) return { state: 'done', result: undefined };
      return { state: 'pending', reason: `the count of open connections on ${listNames(pending, 'node')}` };
    });
    if (verdict.state === 'failed') throw new CommandError(verdict.reason);
    if (verdict.state === 'done') continue;
    if (context.io.signal.aborted) throw new CommandError(`interrupted while waiting for ${verdict.reason}`);
    if (endMs === deadline?.atMs)
      throw new CommandError(`timed out after ${formatDuration(deadline.timeoutMs)}: waiting for ${verdict.reason}`);
    context.warn(`Warning: stopped waiting after ${formatDuration(limitMs)} for ${verdict.reason}`);
  }
}

function listDrained(view: FleetView, targets: readonly InstanceName[]): Instance[] {
  return [...groupBy(targets, ({ name }) => name)].flatMap(([name, own]) => {
    const ids = new Set(own.map(({ id }) => id));
    return listInstanceRecords(view, name)
      .map(({ instance }) => instance)
      .filter((instance) => isOutOfService(instance) && instance.port !== 0 && ids.has(instance.id));
  });
}

export function findLongestTimeout({ routes }: Instance): number {
  const timeouts = parseDeclaredRoutes(routes).routes.map(({ options }) => options?.timeoutMs || DEFAULT_TIMEOUT_MS);
  return timeouts.length === 0 ? DEFAULT_TIMEOUT_MS : Math.max(...timeouts);
}

/** The reports of a renderer that has vanished say nothing about its proxy. */
function findDoubt(view: FleetView, instances: readonly Instance[]): string | undefined {
  const services = new Set(instances.map(({ name }) => name));
  const file = [...services].flatMap((name) => listRenderedFiles(view, name)).find(({ path }) => path === undefined);
  return file?.state === 'unconfirmed'
    ? sanitizeForTerminal(`the renderer on ${file.node}: ${file.reason}`)
    : undefined;
}

function listLinks(view: FleetView, instances: readonly Instance[]): Link[] {
  return listReports(view).flatMap(({ node, report: { services = {} } }) =>
    instances.flatMap(({ name, id }): Link | [] => {
      const applied = Object.hasOwn(services, name) ? services[name] : undefined;
      // The caller warns about a file that keeps sending requests.
      if (applied === undefined || applied.unusable?.includes(id)) return [];
      const entry = applied.drained?.find((each) => each.id === id);
      return { node, name, id, connections: entry === undefined ? 'uncounted' : (entry.connections ?? 'pending') };
    }),
  );
}

/** A count that vanishes is pending, because a renderer that restarts removes its reports while its proxy keeps running. */
function followLinks(first: FleetView, view: FleetView, instances: readonly Instance[]): Link[] {
  const listCounted = (each: FleetView): Link[] =>
    listLinks(each, instances).filter(({ connections }) => connections !== 'uncounted');
  const identify = ({ node, name, id }: Link): string => JSON.stringify([node, name, id]);
  const current = listCounted(view);
  const known = new Set(current.map(identify));
  const vanished = listCounted(first).filter((link) => link.connections !== 0 && !known.has(identify(link)));
  return [...current, ...vanished.map((link): Link => ({ ...link, connections: 'pending' }))];
}

function describeOpen(links: readonly Link[]): string | undefined {
  const open = links.filter(({ connections }) => Number(connections) > 0);
  if (open.length === 0) return undefined;
  // Several files of one node report the same connections.
  const distinct = new Map(open.map(({ node, id, connections }) => [`${node}\n${id}`, Number(connections)]));
  const total = distinct.values().reduce((sum, count) => sum + count, 0);
  return `${formatQuantity(total, 'open connection')} from ${listNames(open, 'node')} to ${listNames(open, 'id')}`;
}

function listNames(links: readonly Link[], field: 'node' | 'id'): string {
  return sanitizeForTerminal(formatNameList([...new Set(links.map((link) => link[field]))]));
}
