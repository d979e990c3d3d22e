/**
 * The Kubernetes objects that the agent reads, reduced to the fields that it uses. The API server has already validated
 * them.
 */
import type { Namespace, Node, Service } from 'kubernetes-types/core/v1.js';
import type { Endpoint, EndpointSlice } from 'kubernetes-types/discovery/v1.js';
import type { ListMeta, ObjectMeta } from 'kubernetes-types/meta/v1.js';
import type { Protocol } from '../../../../model/services/instance.ts';
import { LABEL_PREFIX } from '../../../definitions/labels/settings.ts';
import { ApiError, type KubeQuery, type KubernetesApi } from './client.ts';

export const SERVICE_LABEL = 'kubernetes.io/service-name';
const PAGE_SIZE = 250;
/** Maximum number of objects per kind. Kubernetes itself is tested with 10,000 Services. */
export const OBJECTS_MAX = 200_000;

export interface ApiObject {
  readonly metadata?: ObjectMeta;
}

export interface KubeResource<T> {
  readonly path: string;
  reduce(object: ApiObject): T;
}

export interface KubePort {
  readonly name: string;
  readonly port: number;
  readonly protocol: Protocol;
  readonly targetPort: number | string;
  readonly nodePort: number | undefined;
}

export interface KubeService {
  readonly namespace: string;
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
  /** Only the `roster.*` annotations. */
  readonly annotations: Readonly<Record<string, string>>;
  readonly type: string;
  /** The primary IP family. */
  readonly family: string;
  readonly ports: readonly KubePort[];
  /** The load balancer's IP addresses or host names. */
  readonly ingress: readonly string[];
}

export interface KubeEndpoint {
  readonly ip: string;
  readonly state: 'up' | 'draining' | 'failing';
  readonly pod?: string | undefined;
  readonly node?: string | undefined;
  readonly zone?: string | undefined;
}

export interface KubeSlice {
  /** The owning Service, as `<namespace>/<name>`. */
  readonly service: string;
  readonly family: string;
  /** Target ports, keyed by Service port name. */
  readonly ports: ReadonlyMap<string, number | undefined>;
  readonly endpoints: readonly KubeEndpoint[];
}

export interface KubeNode {
  /** Internal addresses come first. */
  readonly addresses: readonly string[];
}

export const SERVICES: KubeResource<KubeService> = {
  path: '/api/v1/services',
  reduce: ({ metadata, spec, status }: Service) => ({
    namespace: metadata?.namespace ?? '',
    name: metadata?.name ?? '',
    labels: metadata?.labels ?? {},
    annotations: Object.fromEntries(
      Object.entries(metadata?.annotations ?? {}).filter(([name]) => name.startsWith(LABEL_PREFIX)),
    ),
    type: spec?.type ?? 'ClusterIP',
    family: spec?.ipFamilies?.[0] ?? 'IPv4',
    ports: (spec?.ports ?? []).map(({ name = '', port, protocol = 'TCP', targetPort = port, nodePort }) => ({
      name,
      port,
      protocol: protocol.toLowerCase() as Protocol,
      targetPort,
      nodePort,
    })),
    ingress: (status?.loadBalancer?.ingress ?? []).flatMap(({ ip, hostname }) => ip ?? hostname ?? []),
  }),
};

export const SLICES: KubeResource<KubeSlice> = {
  path: '/apis/discovery.k8s.io/v1/endpointslices',
  reduce: ({ metadata, addressType, ports, endpoints }: EndpointSlice) => ({
    service: `${metadata?.namespace}/${metadata?.labels?.[SERVICE_LABEL] ?? ''}`,
    family: addressType,
    ports: new Map((ports ?? []).map(({ name, port }) => [name ?? '', port])),
    endpoints: (endpoints ?? []).map(reduceEndpoint),
  }),
};

export const NODES: KubeResource<KubeNode> = {
  path: '/api/v1/nodes',
  reduce: ({ status }: Node) => ({
    addresses: ['InternalIP', 'ExternalIP'].flatMap((addressType) =>
      (status?.addresses ?? []).filter(({ type }) => type === addressType).map(({ address }) => address),
    ),
  }),
};

/**
 * A missing `ready` means true. `terminating` is checked first because, with `publishNotReadyAddresses`, a terminating
 * pod is also ready.
 */
function reduceEndpoint({ addresses, conditions, targetRef, nodeName, zone }: Endpoint): KubeEndpoint {
  const state = conditions?.terminating ? 'draining' : conditions?.ready === false ? 'failing' : 'up';
  const pod = targetRef?.kind === 'Pod' ? targetRef.name : undefined;
  return { ip: addresses[0] ?? '', state, pod, node: nodeName, zone };
}

/** Returns `<namespace>/<name>`, or just the name for a cluster-scoped object. */
export const formatObjectKey = ({ metadata }: ApiObject): string =>
  [metadata?.namespace, metadata?.name].filter(Boolean).join('/');

/** Reads all pages at one resource version. */
export async function listAll<T>(
  api: KubernetesApi,
  resource: KubeResource<T>,
  signal: AbortSignal,
  { selectors, onPage }: { selectors?: KubeQuery; onPage?: () => void } = {},
): Promise<{ objects: Map<string, T>; version: string }> {
  const objects = new Map<string, T>();
  let query: KubeQuery = { ...selectors, limit: String(PAGE_SIZE) };
  for (;;) {
    const page = (await api.get(resource.path, query, signal)) as { metadata?: ListMeta; items?: ApiObject[] | null };
    const { resourceVersion: version, continue: next } = page.metadata ?? {};
    // Never mistake a proxy's response for an empty list, which would deregister every instance.
    if (!version || page.items === undefined) throw new ApiError(`${resource.path} did not return a list`);
    for (const item of page.items ?? []) objects.set(formatObjectKey(item), resource.reduce(item));
    checkCount(resource, objects.size);
    onPage?.();
    if (!next) return { objects, version };
    query = { ...query, continue: next };
  }
}

export function checkCount({ path }: KubeResource<unknown>, count: number): void {
  if (count > OBJECTS_MAX) throw new ApiError(`${path} has more than ${OBJECTS_MAX} objects`);
}

/**
 * Kubernetes has no cluster ID. By convention, the UID of the `kube-system` namespace is used instead, because that
 * namespace cannot be deleted.
 */
export async function readClusterUid(api: KubernetesApi, signal: AbortSignal): Promise<string> {
  const { metadata } = (await api.get('/api/v1/namespaces/kube-system', {}, signal)) as Namespace;
  if (!metadata?.uid) throw new ApiError('the namespace kube-system has no UID');
  return metadata.uid;
}
