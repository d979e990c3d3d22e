/** Tells the user of `--wait` whether failing requests could have halted the rollout. */
import { ignoreDenial } from '../../../client/kv/denial.ts';
import { isTransient } from '../../../core/errors.ts';
import { groupBy } from '../../../model/grouping.ts';
import type { Row } from '../../../model/rollout-status/rows.ts';
import { formatTrafficKey, parseTrafficRecord } from '../../../model/traffic/records.ts';
import type { Context } from '../../context/context.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { readRecords } from '../../queries/read-records.ts';
import { listNames } from '../rollouts/format.ts';
import { formatNameList } from '../services/format.ts';

export interface ServiceWatchers {
  readonly service: string;
  /** The load balancers that have recently counted the service's requests. Null if their records cannot be read. */
  readonly loadBalancers: readonly string[] | null;
  /** The instances whose findings halt nothing. */
  readonly exempt: readonly string[];
}

const findService = ({ subscriber }: Row): string | undefined =>
  subscriber?.reporters.find(({ service }) => service !== undefined)?.service;

/** Covers the services whose instances register themselves and take turns. */
export async function readWatchers(context: Context, rows: readonly Row[]): Promise<ServiceWatchers[]> {
  const paced = rows.filter(({ member }) => member !== undefined);
  const watchers: ServiceWatchers[] = [];
  for (const [service, own] of groupBy(paced, findService)) {
    if (service === undefined) continue;
    const exempt = listNames(own.filter(({ member }) => !member?.readsFindings));
    watchers.push({ service, loadBalancers: await readLoadBalancers(context, service), exempt });
  }
  return watchers;
}

async function readLoadBalancers(context: Context, service: string): Promise<string[] | null> {
  const records = await readRecords(context, formatTrafficKey(service, 'routes', ''), parseTrafficRecord).catch(
    // The rollout has succeeded, so this must not fail the command.
    (error: unknown) => (isTransient(error) ? undefined : ignoreDenial(error)),
  );
  const nodes = records?.flatMap((record) => (record.kind === 'routes' && record.isCounted ? record.node : []));
  return nodes === undefined ? null : [...new Set(nodes)].sort();
}

export function describeWatchers({ service, loadBalancers, exempt }: ServiceWatchers): string {
  const subject = `the requests to ${sanitizeForTerminal(service)}`;
  if (loadBalancers === null) return `Cannot read whether a load balancer is watching ${subject}.`;
  if (loadBalancers.length === 0)
    return `No load balancer is watching ${subject}.\n  None has counted any for five minutes, except on sticky routes.`;
  const watching = `${formatNameList(loadBalancers)} ${loadBalancers.length === 1 ? 'is' : 'are'} watching ${subject}`;
  if (exempt.length === 0) return `${watching}.`;
  return (
    `${watching}, but failures of ${formatNameList(exempt)} halt nothing.\n` +
    '  The cause is --ignore-failing-requests or a missing permission.'
  );
}
