/** The filterable fields for each entry type in Consul's API. */
import type { FilterFields } from './filter.ts';

const stringMap = { values: 'text' } as const;
const address = { Address: 'text', Port: 'int' } as const;
const weights = { Passing: 'int', Warning: 'int' } as const;
/** Roster has no service mesh, so these are always empty. */
const proxy: FilterFields = {
  DestinationServiceName: 'text',
  DestinationServiceID: 'text',
  LocalServiceAddress: 'text',
  LocalServicePort: 'int',
  Mode: 'text',
  MeshGateway: { Mode: 'text' },
};
const connect = { Native: 'bool' } as const;

export const CHECK_FIELDS: FilterFields = {
  Node: 'text',
  CheckID: 'text',
  Name: 'text',
  Status: 'text',
  Notes: 'text',
  Output: 'text',
  Type: 'text',
  ServiceID: 'text',
  ServiceName: 'text',
  ServiceTags: 'texts',
};

export const NODE_FIELDS: FilterFields = {
  ID: 'text',
  Node: 'text',
  Address: 'text',
  Datacenter: 'text',
  TaggedAddresses: stringMap,
  Meta: stringMap,
};

/** A service on a single node. Used for agent services, `catalog/node/NAME` and {@link HEALTH_FIELDS}. */
export const SERVICE_FIELDS: FilterFields = {
  Kind: 'text',
  ID: 'text',
  Service: 'text',
  Tags: 'texts',
  Address: 'text',
  Port: 'int',
  Meta: stringMap,
  TaggedAddresses: { values: address },
  Weights: weights,
  EnableTagOverride: 'bool',
  Proxy: proxy,
  Connect: connect,
};

export const HEALTH_FIELDS: FilterFields = {
  Node: NODE_FIELDS,
  Service: SERVICE_FIELDS,
  Checks: { each: CHECK_FIELDS },
};

/** Entries of `catalog/service/NAME`. Newer Consul versions also filter `catalog/services` by these fields. */
export const CATALOG_FIELDS: FilterFields = {
  ID: 'text',
  Node: 'text',
  Address: 'text',
  Datacenter: 'text',
  TaggedAddresses: stringMap,
  NodeMeta: stringMap,
  ServiceKind: 'text',
  ServiceID: 'text',
  ServiceName: 'text',
  ServiceTags: 'texts',
  ServiceAddress: 'text',
  ServiceTaggedAddresses: { values: address },
  ServiceMeta: stringMap,
  ServicePort: 'int',
  ServiceWeights: weights,
  ServiceEnableTagOverride: 'bool',
  ServiceProxy: proxy,
  ServiceConnect: connect,
};
