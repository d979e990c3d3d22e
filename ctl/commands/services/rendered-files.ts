/**
 * Checks whether the rendered files that use a service reflect its current instances, and whether their renderers'
 * reports are reliable.
 */
import { shell } from '../../../core/util/shell-words.ts';
import { EVERY_SERVICE } from '../../../model/fleet/node-record.ts';
import type { NodeStatus } from '../../../model/fleet/node-status.ts';
import { computeRenderedState, listUnusableIds } from '../../../model/fleet/rendered.ts';
import { groupBy } from '../../../model/grouping.ts';
import { InvalidRecord } from '../../../model/invalid-record.ts';
import { hasUnverifiedReload } from '../../../model/releases/report.ts';
import { formatPublishedKey, isReloadConfirmed, type PublishedTemplate } from '../../../model/renderer-report.ts';
import type { InstanceRecord } from '../../../model/services/layout.ts';
import { formatNameList } from './format.ts';
import { type FleetView, wasRead } from './read-fleet.ts';
import type { PollVerdict } from './wait-until.ts';

export interface RenderedFileStatus {
  readonly node: string;
  /** Undefined if the entry describes the renderer rather than a file. */
  readonly path?: string;
  /** A `failed` file may still recover. An `unconfirmed` file will not resolve by waiting. */
  readonly state: 'applied' | 'pending' | 'failed' | 'unconfirmed';
  readonly reason?: string;
  /** Set for an `applied` file with a reload method. If false, the proxy may still use an earlier version. */
  readonly reloadConfirmed?: boolean | undefined;
  /** Set for an `applied` file if the renderer would not notice that its proxy has rejected it. */
  readonly isUnverified?: true;
  /** Unhealthy or drained instances that the file's template selected, limited to `removedIds` if given. */
  readonly unusable?: readonly string[];
}

/** Returns a service's valid instance records across all layouts. */
export function listInstanceRecords({ records }: FleetView, service: string): InstanceRecord[] {
  return records.flatMap((part) =>
    part.kind !== 'instance' || part.name !== service || part.record instanceof InvalidRecord ? [] : part.record,
  );
}

export function listReports({ records }: FleetView): { node: string; report: PublishedTemplate }[] {
  return records.flatMap((part) =>
    part.kind === 'file' && part.record !== undefined ? { node: part.node, report: part.record } : [],
  );
}

/** If `removedIds` is given, other held instances are allowed to remain in the files. */
export function listRenderedFiles(
  view: FleetView,
  service: string,
  removedIds?: readonly string[],
): RenderedFileStatus[] {
  const instances = listInstanceRecords(view, service);
  const reporting = new Set<string>();
  const files = listReports(view).flatMap(({ node, report: record }): RenderedFileStatus | [] => {
    reporting.add(node);
    const rendered = computeRenderedState(record, service, instances, removedIds);
    if (rendered.state === 'unused') return [];
    const isUnreported = rendered.state === 'failed' && record.services === undefined;
    const unusable = listUnusableIds(record, service).filter((id) => removedIds?.includes(id) ?? true);
    return {
      node,
      ...(unusable.length > 0 && { unusable }),
      path: record.dest ?? record.resource,
      ...rendered,
      state: isUnreported ? 'unconfirmed' : rendered.state,
      reloadConfirmed: rendered.state === 'applied' ? isReloadConfirmed(record) : undefined,
      ...(rendered.state === 'applied' && hasUnverifiedReload(record) && { isUnverified: true }),
    };
  });
  const nodesWithFiles = new Set(files.map(({ node }) => node));
  const renderers = view.nodes.flatMap((node) =>
    checkRenderers(view, node, service, nodesWithFiles.has(node.name), reporting.has(node.name)),
  );
  return [...renderers, ...files];
}

function checkRenderers(
  view: FleetView,
  { name: node, processes }: NodeStatus,
  service: string,
  hasFile: boolean,
  hasReports: boolean,
): RenderedFileStatus[] {
  return processes.flatMap(({ uses, state, stale }): RenderedFileStatus | [] => {
    if (!uses.includes(service) && !uses.includes(EVERY_SERVICE)) return [];
    if (state !== 'alive') {
      return {
        node,
        state: 'unconfirmed',
        reason: shell`unreachable; if it is gone for good, run: rosterctl node forget ${[node]}`,
      };
    }
    const reports = formatPublishedKey(node, '');
    if (!wasRead(view, reports)) {
      return { node, state: 'unconfirmed', reason: `unknown without read permission on ${reports}` };
    }
    if (!hasFile && hasReports && !uses.includes(service)) return [];
    if (stale[0] !== undefined) return { node, state: 'unconfirmed', reason: `stale (${stale[0].cause})` };
    return hasFile ? [] : { node, state: 'pending', reason: 'the reports of its files are missing' };
  });
}

export function describeFile({ path = 'the renderer', node, reason, reloadConfirmed }: RenderedFileStatus): string {
  return `${path} on ${node}: ${reason ?? (reloadConfirmed === false ? 'written; reload sent, not confirmed' : 'up to date')}`;
}

/** `pending`, if set, is the reason that the services themselves are not ready yet. */
export function evaluateFiles(
  files: readonly RenderedFileStatus[],
  services: readonly string[],
  pending?: string,
): PollVerdict<readonly RenderedFileStatus[]> {
  const find = (expected: RenderedFileStatus['state']) => files.find(({ state }) => state === expected);
  const unconfirmed = find('unconfirmed');
  if (unconfirmed !== undefined) return { state: 'failed', reason: describeFile(unconfirmed) };
  if (pending !== undefined) return { state: 'pending', reason: pending };
  if (files.length === 0) {
    return {
      state: 'failed',
      reason: `no renderer reports ${formatNameList(services)}; on etcd, start the renderers with --publish`,
    };
  }
  const waiting = find('failed') ?? find('pending');
  return waiting === undefined ? { state: 'done', result: files } : { state: 'pending', reason: describeFile(waiting) };
}

/** Formats a summary such as `nginx.conf on lb-1 and lb-2`. */
export function summarizeFiles(files: readonly RenderedFileStatus[]): string {
  const byName = groupBy(files, ({ path = '' }) => path.slice(path.lastIndexOf('/') + 1));
  return [...byName]
    .map(([name, group]) => `${name} on ${formatNameList([...new Set(group.map(({ node }) => node))])}`)
    .join('; ');
}

/** Returns up to two sentences. `label`, such as `Applied to`, is used only for files that are confirmed to be live. */
export function describeAppliedFiles(label: string, files: readonly RenderedFileStatus[]): string[] {
  const unconfirmed = files.filter(({ reloadConfirmed }) => reloadConfirmed === false);
  const live = files.filter(({ reloadConfirmed }) => reloadConfirmed !== false);
  return [
    ...(live.length > 0 ? [`${label} ${summarizeFiles(live)}.`] : []),
    ...(unconfirmed.length > 0 ? [`Reload sent, not confirmed: ${summarizeFiles(unconfirmed)}.`] : []),
  ];
}

/** Returns one entry per file, even if a file uses several of the services. */
export function filesToJson(files: readonly RenderedFileStatus[]): object[] {
  const entries = files.map(({ node, path, reloadConfirmed }) => ({ node, path, reloadConfirmed }));
  return [...new Map(entries.map((entry) => [`${entry.node}\n${entry.path}`, entry])).values()];
}
