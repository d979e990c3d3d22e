/** `explain --kubernetes`: reads one Service and shows why it is or is not registered. */

import { UsageError } from '../../core/util/usage-error.ts';
import { groupBy } from '../../model/grouping.ts';
import { formatEndpoint } from '../../model/services/instance.ts';
import { ApiError, type KubernetesApi } from '../sources/kubernetes/api/client.ts';
import {
  listAll,
  NODES,
  readClusterUid,
  SERVICE_LABEL,
  SERVICES,
  SLICES,
} from '../sources/kubernetes/api/resources.ts';
import {
  evaluateService,
  type InstanceOptions,
  isContainerSetting,
  type PortOutcome,
} from '../sources/kubernetes/instances.ts';
import type { ServiceObjects } from '../sources/kubernetes/targets.ts';
import { describeLiveState, type LiveStates } from './live-states.ts';
import { describeSetting, explainRoutes } from './routes.ts';
import { diagnoseMissingInstances, type StoreCheckTarget } from './store-check.ts';

/** The running agent's states and the store to check, if the flags specify them. */
export interface ExplainSources {
  readonly live?: LiveStates | undefined;
  readonly store?: StoreCheckTarget | undefined;
}

/** Rejects with a UsageError if the Service cannot be read. */
export async function explainService(
  api: KubernetesApi,
  reference: string,
  options: InstanceOptions & ExplainSources,
  signal: AbortSignal,
): Promise<{ text: string; isRegistered: boolean }> {
  const objects = await readObjects(api, reference, signal).catch((error: unknown) => {
    throw error instanceof ApiError ? new UsageError(error.message) : error;
  });
  const title = `${objects.service.namespace}/${objects.service.name}`;
  const { omission, ports: defined, warnings, routeProblems = [] } = evaluateService(objects, options);
  if (omission !== undefined) return { text: `${title} is not registered: ${omission.reason}\n`, isRegistered: false };
  const { store, cluster } = options;
  const verify = async (port: PortOutcome): Promise<PortOutcome> => {
    for (const instances of groupBy(port.instances, ({ name }) => name).values()) {
      const reason =
        store && (await diagnoseMissingInstances(store, { cluster, uid: objects.uid }, instances, { signal }));
      if (reason !== undefined) return { ...port, instances: [], omission: { reason } };
    }
    return port;
  };
  const ports = await Promise.all(defined.map(verify));
  const lines = [
    ...ports.flatMap((port) => formatPort(port, options)),
    ...[...routeProblems, ...warnings].map((warning) => `warning: ${warning}`),
  ];
  return {
    text: `${title}\n${lines.map((line) => `  ${line}\n`).join('')}`,
    isRegistered: ports.some(({ instances }) => instances.length > 0),
  };
}

/** Makes the same kinds of requests as the agent, so that both require the same permissions. */
async function readObjects(
  api: KubernetesApi,
  reference: string,
  signal: AbortSignal,
): Promise<ServiceObjects & { uid: string }> {
  const [, namespace, name] = /^(?:([a-z\d-]+)\/)?([a-z\d-]+)$/.exec(reference) ?? [];
  if (name === undefined) throw new UsageError(`invalid Service ${JSON.stringify(reference)}: expected NAMESPACE/NAME`);
  const uid = await readClusterUid(api, signal);
  const named = await listAll(api, SERVICES, signal, { selectors: { fieldSelector: `metadata.name=${name}` } });
  const [match, other] = [...named.objects].filter(([key]) => namespace === undefined || key === reference);
  if (match === undefined) throw new UsageError(`Service "${reference}" not found`);
  const [key, service] = match;
  if (other !== undefined) throw new UsageError(`several namespaces have this Service; specify one, such as ${key}`);
  const slices = await listAll(api, SLICES, signal, { selectors: { labelSelector: `${SERVICE_LABEL}=${name}` } });
  const nodes = await listAll(api, NODES, signal);
  return {
    uid,
    service,
    slices: [...slices.objects.values()].filter((each) => each.service === key),
    nodes: nodes.objects,
  };
}

function formatPort(
  { port, settings, instances, routing, omission }: PortOutcome,
  { live, store }: ExplainSources,
): string[] {
  if (omission !== undefined) return [`${port} is not registered: ${omission.reason}`];
  const names = [...new Set(instances.map(({ name }) => name))];
  const details = [
    ...[...settings].flatMap(([key, setting]) => (isContainerSetting(key) ? [] : describeSetting(key, setting))),
    ...explainRoutes(routing?.routes, routing?.source, store?.layouts),
  ];
  return [
    `${port} ${store ? 'is' : 'would be'} registered as ${names.join(', ')}`,
    ...details.map((line) => `  ${line}`),
    ...instances
      .filter(({ name }) => name === names[0])
      .flatMap((instance) => [
        `  ${instance.id} at ${formatEndpoint(instance)} (${instance.state})`,
        ...(live === undefined ? [] : [`    ${describeLiveState(live, instance)}`]),
      ]),
  ];
}
