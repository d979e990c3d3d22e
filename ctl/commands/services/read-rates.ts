/** Asks the load balancers for their recent counts. See model/traffic/rate-records.ts. */
import { randomUUID } from 'node:crypto';
import { isDenial } from '../../../client/kv/denial.ts';
import { decodeText } from '../../../client/kv/key.ts';
import { isAccepted } from '../../../model/fleet/route-findings.ts';
import { isLoadBalancer } from '../../../model/fleet/route-renderers.ts';
import type { Traffic } from '../../../model/fleet/traffic.ts';
import { compareNames, groupBy } from '../../../model/grouping.ts';
import { TRAFFIC_PREFIX } from '../../../model/traffic/prefix.ts';
import {
  formatAnswersPrefix,
  parseRateAnswer,
  QUERIES_PREFIX,
  type RateAnswer,
} from '../../../model/traffic/rate-records.ts';
import { createRateFinder, UNKNOWN_RATES } from '../../../model/traffic/rates.ts';
import type { Context } from '../../context/context.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { formatNameList } from './format.ts';
import type { FleetView } from './read-fleet.ts';
import type { RatedRoute } from './read-routes.ts';
import { omitOptions } from '../../../model/routes/route.ts';

const WAIT_MS = 3_000;
/** Removes the keys if the command is killed. */
const LEASE_SECONDS = 15;

/** The number of renderers with routes on each node. */
type Balancers = ReadonlyMap<string, number>;

export async function addRates(
  context: Context,
  { view, traffic, service }: { view: FleetView; traffic: Traffic; service?: string | undefined },
  routes: readonly RatedRoute[],
): Promise<RatedRoute[]> {
  if (routes.length === 0) return [];
  const balancers = listBalancers(view, traffic);
  const answers = await ask(context, service, balancers).catch((error) => {
    if (!isDenial(error)) throw error;
    context.warn(
      `Warning: the traffic is unknown, because asking for it requires write permission on ${TRAFFIC_PREFIX}`,
    );
  });
  const counting = answers?.filter(({ windows }) => windows.length > 0 && windows.every(({ seconds }) => seconds > 0));
  const missing = listMissing(balancers, counting ?? []);
  if (answers !== undefined && missing.length > 0) {
    const names = sanitizeForTerminal(formatNameList(missing));
    context.warn(`Warning: no request counts from ${names}; check the renderer's log, version and permissions`);
  }
  const findRates = createRateFinder(answers?.flatMap(({ windows }) => windows) ?? [], missing.length === 0);
  return routes.map((route) => {
    const rates = isAccepted(route) ? findRates(route.service, omitOptions(route.route)) : UNKNOWN_RATES;
    return { ...route, rates: { ...rates, missing } };
  });
}

/** A proxy goes on serving without its renderer, so a silent load balancer counts too. */
function listBalancers({ nodes, records }: FleetView, { verdicts }: Traffic): Balancers {
  const names = [
    ...nodes.flatMap(({ name, processes }) => (processes.some(isLoadBalancer) ? name : [])),
    ...records.flatMap((part) => (part.kind === 'file' && part.record?.routing !== undefined ? part.node : [])),
  ];
  const counts = new Map(names.map((name) => [name, 1]));
  const routed = verdicts.filter(({ routes }) => routes.length > 0);
  for (const alike of groupBy(routed, ({ node, service }) => `${service}/${node}`).values())
    counts.set(alike[0]!.node, Math.max(counts.get(alike[0]!.node) ?? 0, alike.length));
  return counts;
}

const listMissing = (balancers: Balancers, answers: readonly RateAnswer[]): string[] =>
  [...balancers]
    .flatMap(([name, count]) => (answers.filter(({ node }) => node === name).length < count ? name : []))
    .sort(compareNames);

async function ask(
  { client, call }: Context,
  service: string | undefined,
  balancers: Balancers,
): Promise<RateAnswer[]> {
  if (balancers.size === 0) return [];
  const query = randomUUID();
  const answers = new Map<string, RateAnswer>();
  const lease = await client.keepLease(LEASE_SECONDS, call);
  try {
    const { header } = await client.put(QUERIES_PREFIX + query, JSON.stringify({ service }), {
      ...call,
      lease: lease.id,
    });
    const signal = AbortSignal.timeout(WAIT_MS);
    const options = { prefix: true, start_revision: header?.revision ?? 0, signal };
    for await (const item of client.watch(formatAnswersPrefix(query), options)) {
      for (const { kv } of item.kind === 'events' ? item.events : []) {
        const answer = parseRateAnswer(decodeText(kv.value));
        if (answer !== undefined) answers.set(kv.key, answer);
      }
      if (listMissing(balancers, [...answers.values()]).length === 0) break;
    }
  } finally {
    // The lease expires anyway.
    await lease.revoke(call).catch(() => {});
  }
  return [...answers.values()];
}
