import { declareRoutes } from '../../../model/routes/declaration.ts';
import { formatDefaultId } from '../../../model/services/instance.ts';
import type { AgentService } from '../../service/service.ts';
import type { SourceContext } from '../source-context.ts';
import { DefinitionError, type ServiceDefinition } from './definition.ts';

/**
 * Builds a service from a definition, excluding its checks. `path` identifies the definition in error messages, such as
 * `service[0]`.
 */
export function buildService(
  definition: ServiceDefinition,
  path: string,
  origin: string,
  { hostname, tags: common, ownAddress }: Pick<SourceContext, 'hostname' | 'tags' | 'ownAddress'>,
): AgentService {
  const { name, port, protocol = 'tcp', attrs = {}, tags = [], ip = ownAddress(), addresses, reads } = definition;
  if (ip === undefined) {
    throw new DefinitionError(`${path}.ip: this host has no externally reachable address; set this field or --ip`);
  }
  return {
    name,
    id: definition.id ?? formatDefaultId(hostname, name, port, protocol),
    ip,
    port,
    protocol,
    state: 'up',
    origin,
    tags: [...tags, ...common, ...(protocol === 'tcp' ? [] : [protocol])],
    attrs: {
      ...Object.fromEntries(Object.entries(attrs).map(([key, value]) => [key.toLowerCase(), value])),
      ...(definition.weight === undefined ? {} : { weight: String(definition.weight) }),
    },
    ...(addresses === undefined ? {} : { addresses }),
    ...(reads === undefined ? {} : { reads }),
    ...declareRoutes(definition.routes),
  };
}
