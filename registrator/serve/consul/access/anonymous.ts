/**
 * What a TCP caller without a token may change on a cluster with authentication: its own instances, as long as no routes
 * are involved. Consul's clients rely on that much. Each `find` function returns the refused action, if there is one.
 */
import type { KeyCalls } from '../../../../client/kv/key-calls.ts';
import { RosterError } from '../../../../core/errors.ts';
import { byteStringToUtf8 } from '../../../../core/util/bytes.ts';
import { isStringList, parseObjectOrEmpty } from '../../../../model/json.ts';
import type { Instance } from '../../../../model/services/instance.ts';
import { DEFAULT_PREFIXES } from '../../../../model/services/layout.ts';
import type { Layout } from '../../../layouts/layout.ts';
import { type AgentService, fullName } from '../../../service/service.ts';

/** Registrations must keep working while the store is unreachable. */
const LOOKUP_TIMEOUT_MS = 1_000;

export interface InstanceStore {
  /** Undefined for Redis. */
  readonly client: KeyCalls | undefined;
  readonly layouts: readonly Layout[];
}

export const hasRoutes = ({ routes = [] }: Pick<Instance, 'routes'>): boolean => routes.length > 0;

export const describeChange = (instance: Pick<Instance, 'name' | 'id'>): string =>
  `change ${fullName(instance)}, which was not registered anonymously or has routes`;

export const describeRoutedService = (name: string): string => `register an instance of ${name}, which has routes`;

/** `origins` are those of the records that the registration may replace on its own node. */
export async function findRefusedRegistration(
  service: AgentService,
  node: string,
  origins: readonly string[],
  store: InstanceStore,
): Promise<string | undefined> {
  if (hasRoutes(service)) return 'declare a route';
  // DNS and the Consul API ignore the case of a name.
  for (const name of new Set([service.name, service.name.toLowerCase()])) {
    const documents = await readDocuments(name, store);
    if (documents.some(({ routes }) => isStringList(routes) && routes.length > 0)) return describeRoutedService(name);
    const holder = documents.find(({ id }) => id === service.id && name === service.name);
    if (holder !== undefined && !(holder.node === node && origins.some((origin) => origin === holder.origin)))
      return describeChange(service);
  }
  return undefined;
}

/** Reads the one service instead of the catalog, which the agent may neither watch nor be allowed to read in full. */
async function readDocuments(name: string, { client, layouts }: InstanceStore): Promise<Record<string, unknown>[]> {
  const root = layouts.find(({ kind }) => kind === 'json')?.root ?? `${DEFAULT_PREFIXES.json}/`;
  const prefix = `${root}${name}/`;
  try {
    const { kvs = [] } = (await client?.getPrefix(prefix, { timeoutMs: LOOKUP_TIMEOUT_MS })) ?? {};
    return kvs.map(({ key, value }) => ({
      ...parseObjectOrEmpty(Buffer.from(value).toString()),
      id: byteStringToUtf8(key).slice(prefix.length),
    }));
  } catch (error) {
    if (error instanceof RosterError) return [];
    throw error;
  }
}
