/** JSON representations shared by Consul's agent and catalog endpoints. */
import { createHash } from 'node:crypto';
import type { Context } from 'hono';
import type { HostCheck } from '../../../../model/services/instance.ts';
import type { Service } from '../../../service/service.ts';

/** Consul identifies nodes by UUID. Deriving it from the name gives a node the same ID on every agent. */
export function deriveNodeId(node: string): string {
  const hex = createHash('sha256').update(node).digest('hex');
  return [hex.slice(0, 8), hex.slice(8, 12), hex.slice(12, 16), hex.slice(16, 20), hex.slice(20, 32)].join('-');
}

export function toTaggedAddressesView(addresses: Service['addresses'] = {}): Record<string, object> {
  return Object.fromEntries(
    Object.entries(addresses).map(([tag, address]) => {
      const colon = address.lastIndexOf(':');
      const host = address.slice(0, colon).replace(/^\[(.*)\]$/, '$1');
      return [tag, { Address: host, Port: Number(address.slice(colon + 1)) }];
    }),
  );
}

/** Formats a node-level check, which belongs to no service. */
export function toHostCheckView(node: string, { id, name, status, notes, output, type }: HostCheck) {
  return {
    Node: node,
    CheckID: id,
    Name: name,
    Status: status,
    Notes: notes,
    Output: output,
    ServiceID: '',
    ServiceName: '',
    ServiceTags: [],
    Type: type,
    Definition: {},
    CreateIndex: 0,
    ModifyIndex: 0,
  };
}

/** Builds a JSON response, indented if the request has `?pretty`. */
export function consulJson(context: Context, value: unknown, status: 200 | 404 | 409 | 429 | 503 = 200): Response {
  const text = context.req.query('pretty') === undefined ? JSON.stringify(value) : JSON.stringify(value, null, 4);
  return context.body(`${text}\n`, status, { 'content-type': 'application/json' });
}
