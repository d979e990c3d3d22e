/** JSON representations shared by Consul's agent and catalog endpoints. */
import type { Context } from 'hono';
import type { HostCheck } from '../../../../model/services/instance.ts';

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
