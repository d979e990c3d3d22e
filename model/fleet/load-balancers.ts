/** The renderers that serve routes, and what is known about their certificates. */

import type { CertificateReport } from '../certificate-report.ts';
import { DEFAULT_GROUP } from '../certificates/record-keys.ts';
import { compareNames, groupBy } from '../grouping.ts';
import type { ServiceRoutes } from '../traffic/records.ts';
import type { NodeStatus } from './node-status.ts';
import { findRendererDoubt, type ReportedFile } from './route-renderers.ts';

export interface LoadBalancer {
  readonly node: string;
  /** The node, with the file if it has several. */
  readonly name: string;
  /** Undefined if its report is invalid, so that it may belong to any group. */
  readonly group: string | undefined;
  /** Undefined if its report is invalid, has expired, or does not cover certificates. */
  readonly report: CertificateReport | undefined;
  /** Why `report` is missing or may be out of date. */
  readonly doubt: string | undefined;
}

/** Sorted by name. */
export function listLoadBalancers(files: readonly ReportedFile[], nodes: readonly NodeStatus[]): LoadBalancer[] {
  const statuses = new Map(nodes.map((status) => [status.name, status]));
  const balancers = [...groupBy(files, ({ node }) => node)].flatMap(([node, own]): LoadBalancer[] => {
    const records = own.flatMap(({ record }) => (record?.routing === undefined ? [] : record));
    if (records.length === 0 && own.some(({ record }) => record === undefined))
      return [{ node, name: node, group: undefined, report: undefined, doubt: `a report from ${node} is invalid` }];
    return records.map(({ dest, resource, routing }) => {
      const report = routing?.certificates;
      return {
        node,
        name: records.length === 1 ? node : `${node}:${dest ?? resource}`,
        group: report?.group ?? DEFAULT_GROUP,
        report,
        doubt:
          report === undefined ? `${node} does not report certificates` : findRendererDoubt(node, statuses.get(node)),
      };
    });
  });
  // The proxy of a renderer that has died keeps serving whatever it has.
  const reporting = new Set(balancers.map(({ node }) => node));
  const silent = nodes.flatMap(({ name: node, processes }): LoadBalancer | [] => {
    const group = processes.find((each) => each.state === 'unreachable' && each.certificateGroup)?.certificateGroup;
    if (group === undefined || reporting.has(node)) return [];
    return { node, name: node, group, report: undefined, doubt: `the renderer on ${node} is unreachable` };
  });
  return [...balancers, ...silent].sort((a, b) => compareNames(a.name, b.name));
}

/**
 * For a user who may not read all reports: adds to the `known` load balancers the ones that appear in the records of the
 * user's services. Their reports cover only the hosts of those services.
 */
export function addServiceReports(
  known: readonly LoadBalancer[],
  verdicts: readonly ServiceRoutes[],
  nodes: readonly NodeStatus[],
): LoadBalancer[] {
  const statuses = new Map(nodes.map((status) => [status.name, status]));
  const readable = new Set(known.flatMap(({ node, report }) => (report === undefined ? [] : node)));
  const parts = verdicts.flatMap(({ node, certificates }) =>
    certificates === undefined || readable.has(node) ? [] : { node, ...certificates },
  );
  const added = [...groupBy(parts, ({ node, group }) => `${group}/${node}`).values()].flatMap(
    (own): LoadBalancer | [] => {
      const part = own.find(({ isIssuer }) => isIssuer) ?? own[0];
      if (part === undefined) return [];
      const { node, ...first } = part;
      const report = { ...first, entries: own.flatMap(({ entries }) => entries) };
      return { node, name: node, group: first.group, report, doubt: findRendererDoubt(node, statuses.get(node)) };
    },
  );
  const reporting = new Set(added.map(({ node }) => node));
  const listed = new Set([...reporting, ...known.map(({ node }) => node)]);
  const unread = nodes.flatMap(({ name: node, processes }): LoadBalancer | [] => {
    const group = processes.find((each) => each.state === 'alive' && each.certificateGroup)?.certificateGroup;
    if (group === undefined || listed.has(node)) return [];
    return { node, name: node, group, report: undefined, doubt: `the report of ${node} cannot be read` };
  });
  const others = known.filter(({ node }) => !reporting.has(node));
  return [...others, ...added, ...unread].sort((a, b) => compareNames(a.name, b.name));
}

export const mayBelongTo = (balancer: LoadBalancer, group: string): boolean => (balancer.group ?? group) === group;
