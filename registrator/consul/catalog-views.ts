/** Shows the services of all hosts in the JSON forms of Consul's catalog and health endpoints. */
import { isUsable } from '../../model/services/catalog.ts';
import { type HostCheck, readWeightAttribute } from '../../model/services/instance.ts';
import type { Listed } from '../catalog/catalog.ts';
import { DATACENTER, hostCheckView, nodeId, taggedView } from './views.ts';

export interface CheckView {
  readonly Status: string;
}

/** Makes a view once for each state of a service, because many readers wait for the same change. */
function perInstance<T>(make: (instance: Listed) => T): (instance: Listed) => T {
  const made = new WeakMap<Listed, T>();
  return (instance) => {
    const known = made.get(instance);
    if (known !== undefined) return known;
    const view = make(instance);
    made.set(instance, view);
    return view;
  };
}

/** Returns the name of the host: default ids begin with it. */
export const nodeOf = perInstance(({ id, ip }) => /^([^:]+):[^:]+:\d+/.exec(id)?.[1] ?? ip);
const orderOf = perInstance((instance) => `${nodeOf(instance)}\n${instance.id}`);

/** In the order of nodes and ids, so that an answer changes only where a service has changed. */
export function ordered(instances: Iterable<Listed>): Listed[] {
  return [...instances].sort((a, b) => {
    const [first, second] = [orderOf(a), orderOf(b)];
    return first < second ? -1 : Number(first > second);
  });
}

/** Returns one service of each node. */
export function nodesOf(instances: Iterable<Listed>): Listed[] {
  const nodes = new Map<string, Listed>();
  for (const instance of ordered(instances)) if (!nodes.has(nodeOf(instance))) nodes.set(nodeOf(instance), instance);
  return [...nodes.values()];
}

export const nodeView = perInstance((instance): object => {
  const node = nodeOf(instance);
  const { ip } = instance;
  return {
    ID: nodeId(node),
    Node: node,
    Address: ip,
    Datacenter: DATACENTER,
    TaggedAddresses: { lan: ip, wan: ip },
    Meta: {},
    ...indexes(instance),
  };
});

/** An entry of `catalog/service/NAME`. */
export const catalogView = perInstance((instance) => {
  const { name, id, ip, port, tags, attrs, addresses } = instance;
  const node = nodeOf(instance);
  return {
    ID: nodeId(node),
    Node: node,
    Address: ip,
    Datacenter: DATACENTER,
    TaggedAddresses: { lan: ip, wan: ip },
    NodeMeta: {},
    ServiceKind: '',
    ServiceID: id,
    ServiceName: name,
    ServiceAddress: ip,
    ServicePort: port,
    ServiceTags: tags,
    ServiceTaggedAddresses: taggedView(addresses),
    ServiceMeta: attrs,
    ServiceWeights: weightsView(instance),
    ServiceEnableTagOverride: false,
    ServiceProxy: {},
    ServiceConnect: {},
    ...indexes(instance),
  };
});

/** The service as its node knows it. */
export const nodeServiceView = perInstance((instance) => {
  const { name, id, ip, port, tags, attrs, addresses } = instance;
  return {
    ID: id,
    Service: name,
    Tags: tags,
    Address: ip,
    Port: port,
    Meta: attrs,
    TaggedAddresses: taggedView(addresses),
    Weights: weightsView(instance),
    EnableTagOverride: false,
    Proxy: {},
    Connect: {},
    ...indexes(instance),
  };
});

export const checkView = perInstance((instance) => {
  const { name, id, tags, host } = instance;
  const { state } = host ?? instance;
  return {
    Node: nodeOf(instance),
    CheckID: `service:${id}`,
    Name: `Service '${name}' check`,
    Notes: '',
    Output: state,
    Status: isUsable({ state }) ? 'passing' : 'critical',
    ServiceID: id,
    ServiceName: name,
    ServiceTags: tags,
    Type: '',
    Definition: {},
    ...indexes(instance),
  };
});

/** Consul's check of the node itself. It always passes: the services of a dead host leave the store. */
const SERF_HEALTH: HostCheck = {
  id: 'serfHealth',
  name: 'Serf Health Status',
  status: 'passing',
  notes: '',
  output: 'Agent alive and reachable',
  type: '',
};

/** The checks of the service's node. */
export const nodeCheckViews = perInstance((instance): CheckView[] => {
  const { host, state } = instance;
  const checks = (host?.checks ?? []).map((check): HostCheck => {
    // A service stays in use if too many of its instances fail at once.
    return check.status === 'critical' && state === 'up' ? { ...check, status: 'passing' } : check;
  });
  return [...checks, SERF_HEALTH].map((check) => ({
    ...hostCheckView(nodeOf(instance), check),
    ...indexes(instance),
  }));
});

/** Whether all checks of the service and its node pass. */
export function isPassing({ state, host }: Listed): boolean {
  return isUsable({ state }) && (host?.checks ?? []).every(({ status }) => status !== 'warning');
}

/** An entry of `health/service/NAME`. */
export const healthView = perInstance((instance): object => {
  return {
    Node: nodeView(instance),
    Service: nodeServiceView(instance),
    Checks: [...nodeCheckViews(instance), checkView(instance)],
  };
});

/** The store has the weight 0 while a service is not up. Consul keeps the given one. */
function weightsView({ state, weight, attrs }: Listed): object {
  return { Passing: state === 'up' ? weight : readWeightAttribute(attrs), Warning: 1 };
}

function indexes({ created, modified }: Listed): object {
  return { CreateIndex: created, ModifyIndex: modified };
}
