/** Converts a Consul service definition to a registration. */
import { boundRouteList } from '../../../model/routes/declaration.ts';
import { type ConsulDetails, isHostname } from '../../../model/services/consul-details.ts';
import { isInstanceAddress } from '../../../model/services/ip-address.ts';
import { findNameError } from '../../../model/services/name-rules.ts';
import { isWildcard } from '../../address/host.ts';
import { withPort } from '../../address/tagged.ts';
import { RequestError } from '../../request-error.ts';
import { NO_PORT } from '../native/definition.ts';
import {
  parseServiceFields,
  type RegistrationContext,
  type RegistrationParser,
  type RegistrationRequest,
  type ServiceRegistration,
} from '../native/registration.ts';
import { toRegisteredCheck } from './check.ts';
import { type ConsulService, listUnsupportedFields, parseConsulService, ROUTE_META_KEY } from './schema.ts';
import { parseRegistratorId, toStoreId } from './store-id.ts';

export const CONSUL_FILE_FORMAT = 'consul-file';

/** A service definition and its source file. `file` is undefined for API registrations. */
export interface SourcedDefinition {
  readonly definition: ConsulService;
  readonly file?: string | undefined;
}

export function toRequest({ definition, file }: SourcedDefinition): RegistrationRequest {
  return file === undefined
    ? { form: 'consul', body: definition }
    : { form: CONSUL_FILE_FORMAT, body: { definition, file } };
}

/**
 * The inverse of {@link toRequest}.
 * @throws RequestError if the definition is invalid
 */
export function fromRequest({ form, body }: RegistrationRequest): SourcedDefinition {
  if (form !== CONSUL_FILE_FORMAT) return { definition: parseConsulService(body) };
  const { definition, file } = Object(body) as Record<string, unknown>;
  return { definition: parseConsulService(definition), file: String(file) };
}

export const parseConsulRegistration: RegistrationParser = (body, context, canKeep) =>
  toRegistration({ definition: parseConsulService(body) }, context, canKeep);

export const parseConsulFileRegistration: RegistrationParser = (body, context, canKeep) =>
  toRegistration(fromRequest({ form: CONSUL_FILE_FORMAT, body }), context, canKeep);

/** @throws RequestError if the definition is invalid */
export function toRegistration(
  { definition, file }: SourcedDefinition,
  context: RegistrationContext,
  canKeep: boolean,
): ServiceRegistration {
  const { id: alias, name, weights } = definition;
  const serviceAddress = {
    address: (definition.address ?? '').replace(/^\[(.*)\]$/, '$1'),
    port: definition.port ?? 0,
  };
  const hostname = extractHostname(serviceAddress.address);
  const id = toStoreId(context.hostname, alias, serviceAddress.port);
  const { protocol = 'tcp' } = parseRegistratorId(alias) ?? {};
  const routes = definition.meta?.[ROUTE_META_KEY];
  const meta = { ...definition.meta, ...(routes && { [ROUTE_META_KEY]: boundRouteList(routes) }) };
  const fields = {
    name,
    id,
    // For a hostname, this is a placeholder until the name is resolved.
    ip: hostname === undefined ? serviceAddress.address : (context.ownAddress() ?? '127.0.0.1'),
    port: serviceAddress.port || NO_PORT,
    protocol,
    tags: (definition.tags ?? []).filter((tag) => protocol === 'tcp' || tag !== protocol),
    // Drop `weight`: the attribute affects traffic, whereas Consul metadata never does.
    attrs: Object.fromEntries(Object.entries(meta).filter(([key]) => key.toLowerCase() !== 'weight')),
    routes,
    weight: weights?.passing || undefined,
    addresses: formatTaggedAddresses(definition),
  };
  const { service } = parseServiceFields(fields, file === undefined ? 'consul' : `file:${file}`, context);
  const hadOwnKey = file !== undefined || parseRegistratorId(alias) !== undefined;
  const consul: ConsulDetails = {
    id: alias,
    formerId: hadOwnKey && alias !== id && findNameError(alias) === undefined ? alias : undefined,
    hostname,
    meta,
    warningWeight: weights?.warning ?? 1,
    enableTagOverride: definition.enabletagoverride || undefined,
    checks: [],
  };
  const checks = definition.checks.map((check) => ({
    ...toRegisteredCheck(check, serviceAddress),
    isFromFile: file !== undefined && !check.serviceid,
  }));
  // Persist anything registered through the API, as Consul does.
  const keep = canKeep && (file === undefined || checks.some(({ isFromFile }) => !isFromFile));
  return { service: { ...service, consul }, checks, keep, omissions: listUnsupportedFields(definition) };
}

/** Returns undefined if the address is empty or an IP address. */
function extractHostname(address: string): string | undefined {
  if (address === '' || (isInstanceAddress(address) && !isWildcard(address))) return undefined;
  if (isHostname(address)) return address;
  throw new RequestError(
    400,
    `Invalid service address ${JSON.stringify(address)}: expected a host name, or an IP address without a zone (%) ` +
      'that other hosts can connect to',
  );
}

function formatTaggedAddresses({ taggedaddresses, port }: ConsulService): Record<string, string> | undefined {
  if (!taggedaddresses) return undefined;
  return Object.fromEntries(
    Object.entries(taggedaddresses).map(([tag, each]) => [tag, withPort(each.address, each.port ?? port ?? 0)]),
  );
}
