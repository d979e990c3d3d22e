/** Parses `/v1/catalog/register` and `/v1/catalog/deregister` request bodies. Error messages match Consul's. */
import type { Context } from 'hono';
import { z } from 'zod';
import { isNodeAddress } from '../../../../model/fleet/node-details.ts';
import { CHECK_STATUSES, type CheckResult } from '../../../../model/services/check-result.ts';
import { normalizeFieldNames } from '../../../definitions/consul/schema.ts';
import { RequestError } from '../../../request-error.ts';
import { readJson } from '../../http/body.ts';
import { rejectOtherDatacenter } from '../protocol/query.ts';
import { rejectOtherTenantFields } from '../protocol/tenancy.ts';

const text = z.string().nullish();
const strings = z.record(z.string(), z.string()).nullish();
const ignored = z.unknown().optional();
const MISSING_NODE_ERROR = { error: 'Must provide node' };

const check = z.preprocess(
  normalizeFieldNames,
  z.looseObject({
    node: text,
    checkid: text,
    name: text,
    status: text,
    notes: text,
    output: text,
    type: text,
    serviceid: text,
    definition: z.record(z.string(), z.unknown()).nullish(),
  }),
);
const registration = z.strictObject({
  node: z.string(MISSING_NODE_ERROR).regex(/^[^\s/:\p{Surrogate}]+$/u, MISSING_NODE_ERROR),
  id: text,
  address: text,
  datacenter: text,
  nodemeta: strings,
  taggedaddresses: strings,
  skipnodeupdate: z.boolean().nullish(),
  service: z.preprocess(normalizeFieldNames, z.looseObject({ id: text, service: text, address: text })).nullish(),
  check: check.nullish(),
  checks: z.array(check).nullish(),
  partition: ignored,
  locality: ignored,
});
const deregistration = z.looseObject({
  node: z.string(MISSING_NODE_ERROR).regex(/^\P{Surrogate}+$/u, MISSING_NODE_ERROR),
  datacenter: text,
  serviceid: text,
  checkid: text,
});

export interface ExternalCheck {
  /** Empty for a node check. */
  readonly serviceId: string;
  readonly result: CheckResult;
}

export type ExternalRegistration = Omit<z.infer<typeof registration>, 'check' | 'checks'> & { checks: ExternalCheck[] };
export type Deregistration = z.infer<typeof deregistration>;

/** @throws RequestError if the request is invalid */
export async function readRegistration(context: Context): Promise<ExternalRegistration> {
  const { check: single, checks, ...rest } = await readBody(context, registration);
  const { node, address, service } = rest;
  if (!address && !rest.skipnodeupdate)
    throw new RequestError(500, 'Must provide address if SkipNodeUpdate is not set');
  if (address && !isNodeAddress(address)) {
    const expected = 'a host name, or an IP address without a zone (%)';
    throw new RequestError(400, `Invalid node address ${JSON.stringify(address)}: expected ${expected}`);
  }
  if (service && !service.service) throw new RequestError(500, 'Must provide service name with ID');
  const serviceId = service?.id || service?.service || '';
  return {
    ...rest,
    checks: [single, ...(checks ?? [])].flatMap((each) => (each ? toCheck(each, node, serviceId) : [])),
  };
}

/** @throws RequestError if the request is invalid */
export const readDeregistration = (context: Context): Promise<Deregistration> => readBody(context, deregistration);

/** Unlike Consul, accepts a check with no ID or name and treats it as the service's status. */
function toCheck(input: z.infer<typeof check>, node: string, registeredId: string): ExternalCheck {
  if (input.node && input.node.toLowerCase() !== node.toLowerCase()) {
    throw new RequestError(500, `check node "${input.node}" does not match node "${node}"`);
  }
  const id = input.checkid || input.name;
  const serviceId = input.serviceid || (id ? '' : registeredId);
  if (!id && !serviceId) throw new RequestError(500, 'Must provide a CheckID or Name for a node check');
  // Go clients send every field.
  const fields = Object.entries(input.definition ?? {}).filter(([, value]) => value && value !== '0s');
  const kind = fields.map(([name]) => name.toLowerCase()).find((name) => ['http', 'tcp', 'grpc'].includes(name));
  const result: CheckResult = {
    id: id || `service:${serviceId}`,
    name: input.name ?? '',
    status: CHECK_STATUSES.find((status) => status === input.status) ?? 'critical',
    notes: input.notes ?? '',
    output: input.output ?? '',
    type: input.type || kind || '',
    ...(fields.length > 0 && { definition: Object.fromEntries(fields) }),
  };
  return { serviceId, result };
}

async function readBody<T extends Pick<Deregistration, 'datacenter'>>(
  context: Context,
  schema: z.ZodType<T>,
): Promise<T> {
  const body = Object(normalizeFieldNames(await readJson(context))) as Record<string, unknown>;
  rejectOtherTenantFields(body, body.service, body.check, body.checks);
  const result = schema.safeParse(body);
  if (result.success) {
    rejectOtherDatacenter(context, result.data.datacenter || undefined);
    return result.data;
  }
  const { path, message } = result.error.issues[0]!;
  if (message === MISSING_NODE_ERROR.error) throw new RequestError(500, message);
  throw new RequestError(400, `Request decode failed: ${[path.join('.'), message].filter(Boolean).join(': ')}`);
}
