/** `explain --kubernetes`: reads one Service and shows why it is or is not registered. */
import { UsageError } from '../../core/util/usage-error.ts';
import { formatEndpoint } from '../../model/services/instance.ts';
import { type LiveStates, liveText } from '../operate/live.ts';
import { ApiError, type KubernetesApi } from './api/client.ts';
import { listAll, NODES, readClusterUid, SERVICE_LABEL, SERVICES, SLICES } from './api/resources.ts';
import { describeService, type InstanceOptions, isContainerSetting, type PortOutcome } from './instances.ts';
import type { ServiceObjects } from './targets.ts';

/** Rejects with a UsageError if the Service cannot be read. */
export async function explainService(
  api: KubernetesApi,
  reference: string,
  options: InstanceOptions & { readonly live?: LiveStates | undefined },
  signal: AbortSignal,
): Promise<{ text: string; isRegistered: boolean }> {
  const objects = await readObjects(api, reference, signal).catch((error: unknown) => {
    throw error instanceof ApiError ? new UsageError(error.message) : error;
  });
  const title = `${objects.service.namespace}/${objects.service.name}`;
  const { omission, ports, warnings } = describeService(objects, options);
  if (omission !== undefined) return { text: `${title} is not registered: ${omission.reason}\n`, isRegistered: false };
  const lines = [
    ...ports.flatMap((port) => formatPort(port, options.live)),
    ...warnings.map((each) => `warning: ${each}`),
  ];
  return {
    text: `${title}\n${lines.map((line) => `  ${line}\n`).join('')}`,
    isRegistered: ports.some(({ instances }) => instances.length > 0),
  };
}

/** Makes the same kinds of requests as the agent, so that it needs the same permissions. */
async function readObjects(api: KubernetesApi, reference: string, signal: AbortSignal): Promise<ServiceObjects> {
  const [, namespace, name] = /^(?:([a-z\d-]+)\/)?([a-z\d-]+)$/.exec(reference) ?? [];
  if (name === undefined) throw new UsageError(`invalid Service ${JSON.stringify(reference)}: expected NAMESPACE/NAME`);
  await readClusterUid(api, signal);
  const named = await listAll(api, SERVICES, signal, { selectors: { fieldSelector: `metadata.name=${name}` } });
  const [match, other] = [...named.objects].filter(([key]) => namespace === undefined || key === reference);
  if (match === undefined) throw new UsageError(`Service "${reference}" not found`);
  const [key, service] = match;
  if (other !== undefined) throw new UsageError(`several namespaces have this Service; specify one, such as ${key}`);
  const slices = await listAll(api, SLICES, signal, { selectors: { labelSelector: `${SERVICE_LABEL}=${name}` } });
  const nodes = await listAll(api, NODES, signal);
  return { service, slices: [...slices.objects.values()].filter((each) => each.service === key), nodes: nodes.objects };
}

function formatPort({ port, settings, instances, omission }: PortOutcome, live: LiveStates | undefined): string[] {
  if (omission !== undefined) return [`${port} is not registered: ${omission.reason}`];
  const names = [...new Set(instances.map(({ name }) => name))];
  return [
    `${port} is registered as ${names.join(', ')}`,
    ...[...settings].flatMap(([key, { source }]) => (isContainerSetting(key) ? [] : `  ${key} from ${source}`)),
    ...instances
      .filter(({ name }) => name === names[0])
      .flatMap((instance) => [
        `  ${instance.id} at ${formatEndpoint(instance)} (${instance.state})`,
        ...(live === undefined ? [] : [`    ${liveText(live, instance)}`]),
      ]),
  ];
}
