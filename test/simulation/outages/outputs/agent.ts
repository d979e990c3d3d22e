/** The outputs that an agent serves from its catalog, without the network listeners. */
import type { Hono } from 'hono';
import { decode } from '../../../../core/wire/binary.ts';
import { sleep } from '../../../../lib/async/wait.ts';
import { Catalog } from '../../../../registrator/catalog/catalog.ts';
import { NodeDirectory } from '../../../../registrator/catalog/nodes.ts';
import { OnDemandCatalog } from '../../../../registrator/catalog/on-demand.ts';
import type { ServiceLookup } from '../../../../registrator/catalog/service-lookup.ts';
import { createDefaultLayouts } from '../../../../registrator/layouts/layouts.ts';
import { createCatalogRoutes } from '../../../../registrator/serve/consul/catalog/routes.ts';
import { BlockingQueryLimiter } from '../../../../registrator/serve/consul/protocol/blocking-query-limiter.ts';
import { Zone } from '../../../../registrator/serve/dns/zone.ts';
import { createPrometheusRoutes } from '../../../../registrator/serve/prometheus/targets.ts';
import { Assignments } from '../../../../registrator/serve/xds/assignments.ts';
import { ClusterLoadAssignment } from '../../../../registrator/serve/xds/messages.ts';
import { SIMULATED_DIRECTORY } from '../platform/files.ts';
import {
  coalesce,
  formatQuery,
  type Output,
  type Program,
  type ProgramContext,
  type Query,
  SERVICE_QUERIES,
  TAG_QUERIES,
} from './output.ts';

const RETRY_MS = 1_000;
/** Offset of the port in an encoded SRV record, after the name, type, class, TTL, length, priority and weight. */
const SRV_PORT_OFFSET = 16;

const queries = [...SERVICE_QUERIES, ...TAG_QUERIES];
const DNS_OUTPUT: Output = { name: 'dns', queries, weights: 'shown' };
const CONSUL_OUTPUT: Output = { name: 'consul', queries, weights: 'shown' };
const PROMETHEUS_OUTPUT: Output = { name: 'prometheus', queries, weights: 'shown' };
const XDS_OUTPUT: Output = { name: 'xds', queries: SERVICE_QUERIES, weights: 'applied', unmarkedPolicy: 'guard' };
const ON_DEMAND_DNS_OUTPUT: Output = { ...DNS_OUTPUT, name: 'on-demand' };

export const AGENT: Program = {
  name: 'agent',
  outputs: [DNS_OUTPUT, XDS_OUTPUT, CONSUL_OUTPUT, PROMETHEUS_OUTPUT],
  seesAllServices: true,
  start(context) {
    const { client, log, storage, reportResult } = context;
    const catalog = new Catalog(client, createDefaultLayouts(), log, { hold: { storage } });
    const nodes = new NodeDirectory(catalog, { client, log });
    nodes.start();
    watchDns(DNS_OUTPUT, catalog, context);
    watchXds(catalog, context);
    const consul = createCatalogRoutes({
      catalog,
      nodes,
      waits: new BlockingQueryLimiter(),
      callers: { async checkLocal() {} },
    });
    const prometheus = createPrometheusRoutes(catalog);
    for (const query of queries) {
      void watchConsul(consul, query, (ports) => reportResult(CONSUL_OUTPUT, query, ports));
      queryOnChange(catalog, query, () =>
        scrape(prometheus, query, (ports) => reportResult(PROMETHEUS_OUTPUT, query, ports)),
      );
    }
    return () => catalog.freshness;
  },
};

export const ON_DEMAND_AGENT: Program = {
  name: 'on-demand',
  outputs: [ON_DEMAND_DNS_OUTPUT],
  seesAllServices: false,
  start(context) {
    const directory = `${SIMULATED_DIRECTORY}/catalog.d`;
    const catalog = new OnDemandCatalog(context.client, createDefaultLayouts(), context.log, { directory });
    watchDns(ON_DEMAND_DNS_OUTPUT, catalog, context);
    return () => catalog.freshness;
  },
};

/** Simulates a client that polls continuously by querying after every change. */
function queryOnChange(catalog: ServiceLookup, { service }: Query, runQuery: () => Promise<void>): void {
  const scheduleQuery = coalesce(() => void runQuery());
  catalog.subscribe(service, scheduleQuery);
  scheduleQuery();
}

function watchDns(output: Output, catalog: ServiceLookup, { reportResult }: ProgramContext): void {
  const zone = new Zone({ domain: 'roster', catalog, ownAddress: () => undefined });
  for (const query of output.queries) {
    queryOnChange(catalog, query, async () => {
      const question = { name: `${formatQuery(query)}.service.roster`, type: 'SRV' };
      await zone.prepare(question.name);
      const { rcode, answers } = zone.answer(question);
      const ports = answers.map((record) => record.readUInt16BE(SRV_PORT_OFFSET));
      if (rcode !== 'SERVFAIL') reportResult(output, query, ports);
    });
  }
}

function watchXds(catalog: ServiceLookup, { reportResult }: ProgramContext): void {
  const assignments = new Assignments(catalog);
  for (const query of XDS_OUTPUT.queries) {
    assignments.subscribe(query.service, (name) => {
      const { endpoints } = decode(ClusterLoadAssignment, assignments.get(name, '')!.value);
      const ports = endpoints
        .flatMap(({ lb_endpoints }) => lb_endpoints)
        .map(({ endpoint }) => endpoint!.address!.socket_address!.port_value!);
      reportResult(XDS_OUTPUT, query, ports);
    });
  }
}

/** Uses only blocking queries, so a change that fails to wake a query is never seen. */
async function watchConsul(app: Hono, { service, tag }: Query, reportPorts: (ports: number[]) => void): Promise<void> {
  const path = `/v1/health/service/${service}?passing${tag === undefined ? '' : `&tag=${tag}`}`;
  for (let index = 0; ;) {
    const response = await app.request(`${path}&index=${index}`);
    if (!response.ok) {
      await sleep(RETRY_MS);
      continue;
    }
    const entries = (await response.json()) as { Service: { Port: number } }[];
    reportPorts(entries.map(({ Service }) => Service.Port));
    const next = Number(response.headers.get('x-consul-index'));
    index = next < index ? 0 : next;
  }
}

async function scrape(app: Hono, query: Query, reportPorts: (ports: number[]) => void): Promise<void> {
  const { service, tag } = query;
  const response = await app.request(`/sd/prometheus?service=${service}${tag === undefined ? '' : `&tag=${tag}`}`);
  if (!response.ok) {
    // Retry explicitly, because regaining permission does not necessarily change the service.
    if ((await response.text()).includes('permission'))
      setTimeout(() => void scrape(app, query, reportPorts), RETRY_MS);
    return;
  }
  const groups = (await response.json()) as { targets: [string]; labels: Record<string, string> }[];
  const healthy = groups.filter(({ labels }) => labels.__meta_roster_state === 'up');
  reportPorts(healthy.map(({ targets }) => Number(targets[0].split(':')[1])));
}
