/** Nodes, instances and checks in the form of Consul's catalog and health endpoints. Templates see the same values. */

import type { CatalogInstance } from '../holds/tracked-instance.ts';
import { type CheckResult, hideCommandOutput } from '../services/check-result.ts';
import {
  listNodeChecks,
  listServiceChecks,
  resolveConsulAddress,
  resolveConsulId,
  resolveConsulMeta,
} from '../services/consul-view.ts';
import { parseWeightAttribute } from '../services/instance.ts';
import { type CatalogNode, deriveNodeId } from './catalog-node.ts';
import { type ConsulEntry, listSerfChecks, sortBy } from './consul-entries.ts';

export type CheckView = ReturnType<typeof toCheckView>;

const hashedIds = new WeakMap<CatalogNode, string>();

/**
 * Unlike in Consul, an external node always has an ID, because Traefik identifies instances by node ID and service ID.
 */
function getNodeId(node: CatalogNode): string {
  const id = hashedIds.get(node) ?? node.id ?? deriveNodeId(node.name);
  hashedIds.set(node, id);
  return id;
}

function buildTaggedAddresses({ address, taggedAddresses, isExternal }: CatalogNode): Readonly<Record<string, string>> {
  if (taggedAddresses !== undefined || isExternal) return taggedAddresses ?? {};
  return address.includes(':')
    ? { lan: address, lan_ipv6: address, wan: address, wan_ipv6: address }
    : { lan: address, lan_ipv4: address, wan: address, wan_ipv4: address };
}

/** The fields of a node that are the same on every reader. */
export function toNodeIdentityView(node: CatalogNode) {
  const { name, address, meta } = node;
  return { ID: getNodeId(node), Node: name, Address: address, TaggedAddresses: buildTaggedAddresses(node), Meta: meta };
}

export function toNodeView(node: CatalogNode, datacenter: string): object {
  const { TaggedAddresses, Meta, ...names } = toNodeIdentityView(node);
  const indexes = { CreateIndex: node.created, ModifyIndex: node.modified };
  return { ...names, Datacenter: datacenter, TaggedAddresses, Meta, ...indexes };
}

export function toTaggedAddressesView(
  addresses: CatalogInstance['addresses'] = {},
): Record<string, { Address: string; Port: number }> {
  return Object.fromEntries(
    Object.entries(addresses).map(([tag, address]) => {
      const colon = address.lastIndexOf(':');
      const host = address.slice(0, colon).replace(/^\[(.*)\]$/, '$1');
      return [tag, { Address: host, Port: Number(address.slice(colon + 1)) }];
    }),
  );
}

export function toServiceView(instance: CatalogInstance) {
  const { state, weight, attrs, consul } = instance;
  return {
    ID: resolveConsulId(instance),
    Service: instance.name,
    Tags: instance.tags,
    Address: resolveConsulAddress(instance),
    Port: instance.port,
    Meta: resolveConsulMeta(instance),
    TaggedAddresses: toTaggedAddressesView(instance.addresses),
    // The stored weight is 0 unless the instance is up, but Consul reports the registered weight.
    Weights: { Passing: state === 'up' ? weight : parseWeightAttribute(attrs), Warning: consul?.warningWeight ?? 1 },
    EnableTagOverride: consul?.enableTagOverride ?? false,
    Proxy: {},
    Connect: {},
    CreateIndex: instance.created,
    ModifyIndex: instance.modified,
  };
}

/** Builds an entry for `catalog/service/NAME`. */
export function toCatalogView({ node, instance }: ConsulEntry, datacenter: string) {
  const service = toServiceView(instance);
  return {
    ID: getNodeId(node),
    Node: node.name,
    Address: node.address,
    Datacenter: datacenter,
    TaggedAddresses: buildTaggedAddresses(node),
    NodeMeta: node.meta,
    ServiceKind: '',
    ServiceID: service.ID,
    ServiceName: service.Service,
    ServiceAddress: service.Address,
    ServicePort: service.Port,
    ServiceTags: service.Tags,
    ServiceTaggedAddresses: service.TaggedAddresses,
    ServiceMeta: service.Meta,
    ServiceWeights: service.Weights,
    ServiceEnableTagOverride: service.EnableTagOverride,
    ServiceProxy: service.Proxy,
    ServiceConnect: service.Connect,
    CreateIndex: service.CreateIndex,
    ModifyIndex: service.ModifyIndex,
  };
}

/** Builds an entry for `health/service/NAME`. */
export function toHealthView(entry: ConsulEntry, datacenter: string): object {
  const { node, instance } = entry;
  return { Node: toNodeView(node, datacenter), Service: toServiceView(instance), Checks: toEntryCheckViews(entry) };
}

/**
 * Uses the node checks stored with the instance, since those explain its state. They also have its indexes, which
 * unlike the node's are the same on every reader.
 */
export function toEntryCheckViews(entry: ConsulEntry): CheckView[] {
  const { node, instance } = entry;
  const indexes = { CreateIndex: instance.created, ModifyIndex: instance.modified };
  const nodeChecks = [...listNodeChecks(instance), ...listSerfChecks(node, instance)];
  return [
    ...sortChecks(nodeChecks.map((check) => ({ ...toCheckView(check, node), ...indexes }))),
    ...sortChecks(toServiceCheckViews(entry)),
  ];
}

export function toNodeCheckViews(node: CatalogNode): CheckView[] {
  return [...node.checks, ...listSerfChecks(node)].map((check) => toCheckView(check, node));
}

export function toServiceCheckViews({ node, instance }: ConsulEntry): CheckView[] {
  return listServiceChecks(instance).map((check) => toCheckView(check, node, instance));
}

export const sortChecks = (checks: readonly CheckView[]): readonly CheckView[] =>
  sortBy(checks, ({ Node, CheckID, ServiceName }) => `${Node}\0${CheckID}\0${ServiceName}`);

function toCheckView(check: CheckResult, node: CatalogNode, instance?: CatalogInstance) {
  return {
    Node: node.name,
    CheckID: check.id,
    Name: check.name,
    Status: check.status,
    Notes: check.notes,
    Output: hideCommandOutput(check).output,
    ServiceID: instance === undefined ? '' : resolveConsulId(instance),
    ServiceName: instance?.name ?? '',
    ServiceTags: instance?.tags ?? [],
    Type: check.type,
    Definition: check.definition ?? {},
    CreateIndex: (instance ?? node).created,
    ModifyIndex: (instance ?? node).modified,
  };
}
