/** Shows services and checks in the JSON forms of Consul's agent API. */
import { createHash } from 'node:crypto';
import type { Context } from 'hono';
import type { HostCheck } from '../../model/services/instance.ts';
import type { Registered } from '../api/registrations.ts';
import type { CheckStatus } from '../api/tracked-check.ts';
import type { Service } from '../service.ts';
import { checksWithIds, readConsulService } from './form.ts';

/** The only datacenter that Consul's clients see. */
export const DATACENTER = 'dc1';

/** Consul's nodes have UUIDs. Equal names have equal ones on every agent. */
export function nodeId(node: string): string {
  const hex = createHash('sha256').update(node).digest('hex');
  return [hex.slice(0, 8), hex.slice(8, 12), hex.slice(12, 16), hex.slice(16, 20), hex.slice(20, 32)].join('-');
}

/** A service of this agent, with its registration if it came over the API. */
export interface Known {
  readonly service: Service;
  readonly registered: Registered | undefined;
}

/** The id by which Consul's clients know the service. */
export function shownId({ service, registered }: Known): string {
  return registered?.alias ?? service.id;
}

export function taggedView(addresses: Service['addresses'] = {}): Record<string, object> {
  return Object.fromEntries(
    Object.entries(addresses).map(([tag, address]) => {
      const colon = address.lastIndexOf(':');
      const host = address.slice(0, colon).replace(/^\[(.*)\]$/, '$1');
      return [tag, { Address: host, Port: Number(address.slice(colon + 1)) }];
    }),
  );
}

export function serviceView(known: Known): object {
  const { service, registered } = known;
  const given = registered?.request.form === 'consul' ? readConsulService(registered.request.body) : undefined;
  const weight = Number(service.attrs.weight ?? 1);
  return {
    ID: shownId(known),
    Service: service.name,
    Tags: service.tags,
    Meta: given === undefined ? service.attrs : (given.meta ?? {}),
    Port: service.port,
    Address: service.ip,
    TaggedAddresses: taggedView(service.addresses),
    Weights: { Passing: Number.isInteger(weight) ? weight : 1, Warning: given?.weights?.warning || 1 },
    EnableTagOverride: given?.enabletagoverride ?? false,
    Datacenter: DATACENTER,
  };
}

/** The checks of a service by their ids. Maintenance is shown as a failing check, as in Consul. */
export function checkViews(known: Known, node: string): Record<string, object> {
  const { service, registered } = known;
  const serviceId = shownId(known);
  const common = {
    Node: node,
    ServiceID: serviceId,
    ServiceName: service.name,
    ServiceTags: service.tags,
    Definition: {},
  };
  const given = registered?.request.form === 'consul' ? checksWithIds(readConsulService(registered.request.body)) : [];
  const views = (registered?.checks ?? []).map((check): [string, object] => {
    const source = given.find(({ id }) => id === check.id);
    const names = { CheckID: check.id, Name: source?.name || `Service '${service.name}' check` };
    const result = { Status: check.status, Notes: source?.notes ?? '', Output: check.output };
    return [check.id, { ...common, ...names, ...result, Type: check.kind }];
  });
  if ((service.host?.state ?? service.state) === 'maintenance') {
    const id = `_service_maintenance:${serviceId}`;
    const names = { CheckID: id, Name: 'Service Maintenance Mode', Type: 'maintenance' };
    const Notes = service.reason ?? noReason('service');
    views.push([id, { ...common, ...names, Status: 'critical', Notes, Output: '' }]);
  }
  if (service.delayedUntil !== undefined && service.state === 'failing') {
    const id = `_service_flapping:${serviceId}`;
    const names = { CheckID: id, Name: 'Flap Damping', Type: '' };
    views.push([
      id,
      { ...common, ...names, Status: 'critical', Notes: '', Output: service.failures?.[0]?.output ?? '' },
    ]);
  }
  return Object.fromEntries(views);
}

/** What Consul shows if an operator gives no reason for a maintenance. */
export function noReason(what: 'node' | 'service'): string {
  return `Maintenance mode is enabled for this ${what}, but no reason was provided. This is a default message.`;
}

/** A check that belongs to no service. */
export function hostCheckView(node: string, { id, name, status, notes, output, type }: HostCheck) {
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
  };
}

/** The worst status of all checks. Services without checks of the API have only a state. */
export function aggregatedStatus({ service, registered }: Known): CheckStatus | 'maintenance' {
  if (service.state === 'maintenance') return 'maintenance';
  if (service.state !== 'up') return 'critical';
  const checks = [...(registered?.checks ?? []), ...(service.host?.checks ?? [])];
  return checks.some(({ status }) => status === 'warning') ? 'warning' : 'passing';
}

/** `?pretty` indents the JSON, for people. `finish` completes the text. */
export function consulJson(
  context: Context,
  value: unknown,
  status: 200 | 404 | 409 | 429 | 503 = 200,
  finish = (text: string) => text,
): Response {
  const text = context.req.query('pretty') === undefined ? JSON.stringify(value) : JSON.stringify(value, null, 4);
  return context.body(`${finish(text)}\n`, status, { 'content-type': 'application/json' });
}
