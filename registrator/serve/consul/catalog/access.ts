/** Filters out the parts of a response that the caller cannot read, instead of rejecting the request. */
import type { Context } from 'hono';
import { RosterError } from '../../../../core/errors.ts';
import type { CatalogNode } from '../../../../model/fleet/catalog-node.ts';
import { SERVER_SERVICE } from '../../../../model/fleet/consul-entries.ts';
import type { Catalog } from '../../../catalog/catalog.ts';
import type { NodeDirectory } from '../../../catalog/nodes.ts';
import { RequestError } from '../../../request-error.ts';
import { prefixAccess } from '../access/caller.ts';
import type { CallerCache } from '../access/callers.ts';

/** `consul members` is a common liveness probe, so it must not wait long for the store. */
const MEMBERS_WAIT_MS = 1_000;

export interface AccessDeps {
  readonly catalog: Catalog;
  readonly nodes: NodeDirectory;
  readonly callers: Pick<CallerCache, 'checkLocal'>;
}

/** Resolves to undefined if the caller cannot read the catalog or the agent has not loaded it yet. */
export type ListMembers = (context: Context) => Promise<CatalogNode[] | undefined>;

export function createMemberLister(deps: AccessDeps): ListMembers {
  const { catalog, nodes } = deps;
  return async (context) => {
    if (!(await canRead(deps, context, catalog.root))) return undefined;
    await nodes.waitUntilReady(MEMBERS_WAIT_MS);
    return nodes.isReady ? nodes.listAll().filter(({ isExternal }) => !isExternal) : undefined;
  };
}

/**
 * Service names are case-insensitive, but permissions are not. The guard checks only the spelling used in the request.
 */
export async function listReadableNameVariants(deps: AccessDeps, context: Context, name: string): Promise<string[]> {
  const { catalog } = deps;
  const readable = [name];
  const builtIn = name.toLowerCase() === SERVER_SERVICE ? [SERVER_SERVICE] : [];
  for (const other of [...catalog.findNamesIgnoringCase(name), ...builtIn]) {
    if (!readable.includes(other) && (await canRead(deps, context, `${catalog.root}${other}/`))) readable.push(other);
  }
  return readable;
}

async function canRead({ callers }: AccessDeps, context: Context, prefix: string): Promise<boolean> {
  try {
    await callers.checkLocal(context, () => [prefixAccess(prefix, false)]);
    return true;
  } catch (error) {
    if (error instanceof RequestError || error instanceof RosterError) return false;
    throw error;
  }
}
