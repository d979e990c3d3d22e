/** `GET /sd/prometheus`: lists the services of all hosts as targets in the Prometheus HTTP service discovery format. */
import { Hono } from 'hono';
import { formatEndpoint, type Instance } from '../../../model/services/instance.ts';
import { type Catalog, DETAILS_DENIED_MESSAGE } from '../../catalog/catalog.ts';

/** How long to wait for the initial service list. */
const LIST_WAIT_MS = 5_000;
const LABEL_PREFIX = '__meta_roster_';

/** `?service=NAME` and `?tag=TAG` filter the targets. The catalog starts watching the store on the first request. */
export function createPrometheusRoutes(catalog: Catalog): Hono {
  const app = new Hono();
  app.get('/sd/prometheus', async (context) => {
    catalog.start();
    await catalog.waitPastRevision(0, LIST_WAIT_MS);
    // Prometheus keeps its current targets on a non-200 response.
    if (catalog.revision === 0) return context.text(`${catalog.rejection ?? 'the cluster is unreachable'}\n`, 503);
    const { service, tag } = context.req.query();
    await catalog.ensureLoaded(service);
    if (tag !== undefined && catalog.hidesDetails(service)) return context.text(`${DETAILS_DENIED_MESSAGE}\n`, 503);
    const found = catalog.listAll(
      ({ name, port, protocol, tags, consul }) =>
        !consul?.isUnresolved &&
        port !== 0 &&
        protocol === 'tcp' &&
        (service === undefined || name === service) &&
        (tag === undefined || tags.includes(tag)),
    );
    const targets = found.map((instance) => ({ targets: [formatEndpoint(instance)], labels: buildLabels(instance) }));
    return context.body(`${JSON.stringify(targets)}\n`, 200, { 'content-type': 'application/json' });
  });
  return app;
}

function buildLabels({ name, id, state, tags, attrs, addresses }: Instance): Record<string, string> {
  const addressLabels = Object.entries(addresses).map(([tag, address]) => [
    `${LABEL_PREFIX}address_${toLabelName(tag)}`,
    address,
  ]);
  const attributeLabels = Object.entries(attrs).map(([key, value]) => [
    `${LABEL_PREFIX}attr_${toLabelName(key)}`,
    value,
  ]);
  return {
    [`${LABEL_PREFIX}service`]: name,
    [`${LABEL_PREFIX}id`]: id,
    [`${LABEL_PREFIX}state`]: state,
    // Surrounding every tag with commas lets a relabeling rule match `,TAG,`.
    [`${LABEL_PREFIX}tags`]: tags.length === 0 ? '' : `,${tags.join(',')},`,
    ...Object.fromEntries([...attributeLabels, ...addressLabels]),
  };
}

function toLabelName(text: string): string {
  return text.replace(/[^a-zA-Z0-9_]/g, '_');
}
