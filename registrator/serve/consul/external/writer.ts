/**
 * Writes external nodes and instances without a lease. Each is written in its own transaction, and requests are safe to
 * retry.
 */
import type { Context } from 'hono';
import { isDenial } from '../../../../client/kv/denial.ts';
import { keyBytes } from '../../../../client/kv/key.ts';
import type { KeyCalls } from '../../../../client/kv/key-calls.ts';
import { del, hasLease, put, unchangedSince } from '../../../../client/kv/txn.ts';
import type { RequestOp } from '../../../../core/wire/messages.ts';
import type { Logger } from '../../../../lib/log/log.ts';
import { resolveNodeName } from '../../../../model/fleet/catalog-node.ts';
import { serializeExternalNode } from '../../../../model/fleet/node-details.ts';
import { formatExternalNodeKey, formatNodePrefix } from '../../../../model/fleet/node-record.ts';
import type { Catalog } from '../../../catalog/catalog.ts';
import type { NodeDirectory } from '../../../catalog/nodes.ts';
import type { Layout } from '../../../layouts/layout.ts';
import { hasRouteLayout, MISSING_ROUTE_LAYOUT } from '../../../layouts/route-layout.ts';
import { RequestError } from '../../../request-error.ts';
import { InvalidRouteLogger } from '../../../service/invalid-routes.ts';
import type { AgentService } from '../../../service/service.ts';
import { withPermittedLayouts } from '../../../write/permissions/permitted-layouts.ts';
import { SerialQueue } from '../../http/pacer.ts';
import { isTrusted } from '../../http/trust.ts';
import { describeChange, findRefusedRegistration, hasRoutes } from '../access/anonymous.ts';
import type { Caller } from '../access/caller.ts';
import type { CallerCache } from '../access/callers.ts';
import { listLayoutAccesses, listServiceAccesses } from '../access/service-keys.ts';
import { formatOrigin, type InstanceEdit, NodeDraft } from './draft.ts';

/** How long to wait for a write to appear in this agent's catalog. */
const CATALOG_WAIT_MS = 5_000;
/** How long to wait for other clients' writes to appear. The store may never respond to a progress request. */
const CATCH_UP_MS = 500;
/** Maximum number of attempts when other agents modify the same instance concurrently. */
const ATTEMPTS_MAX = 10;

export interface ExternalWriterDeps {
  readonly client: KeyCalls;
  readonly catalog: Catalog;
  readonly nodes: NodeDirectory;
  readonly layouts: readonly Layout[];
  readonly callers: CallerCache;
  readonly log: Logger;
}

type DraftMutator = (draft: NodeDraft) => Promise<void> | void;

export class ExternalWriter {
  readonly #deps: ExternalWriterDeps;
  readonly #invalidRoutes: InvalidRouteLogger;
  readonly #queue = new SerialQueue();

  constructor(deps: ExternalWriterDeps) {
    this.#deps = deps;
    this.#invalidRoutes = new InvalidRouteLogger(deps.log);
  }

  /** Rejects with a {@link RequestError} or a RosterError. */
  async update(context: Context, node: string, change: DraftMutator): Promise<void> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      await this.#catchUp();
      if (await this.#queue.run(() => this.#attempt(context, node, change))) return;
    }
    throw new RequestError(409, `cannot update node ${node}: an agent or another client is using the same keys`);
  }

  async #catchUp(): Promise<void> {
    const { client, catalog, nodes } = this.#deps;
    await nodes.waitUntilReady(CATALOG_WAIT_MS);
    if (!nodes.isReady) throw new RequestError(500, catalog.rejection ?? 'No cluster leader');
    const { header } = await client.range({ key: keyBytes(catalog.root), count_only: true });
    await catalog.waitForRevision(header!.revision, CATCH_UP_MS);
  }

  async #attempt(context: Context, node: string, change: DraftMutator): Promise<boolean> {
    const { nodes, callers, layouts, log } = this.#deps;
    const name = nodes.get(node)?.name ?? node;
    const facts = nodes.gatherFacts(name);
    const draft = new NodeDraft(name, facts, isTrusted(context));
    await change(draft);
    const { edits, details } = draft;
    const [before, after] = [facts.external, details].map((each) => each && serializeExternalNode(each));
    if (details?.id !== undefined && details.id !== facts.external?.id) this.#assertIdUnused(name, details.id);
    // A node is shared by all its instances, so changing it requires permission on each of them.
    const effective = before ?? serializeExternalNode({ address: nodes.get(name)?.address, meta: {}, checks: [] });
    const isNodeChanged = before !== after && effective !== after;
    const nodeInstances = isNodeChanged ? facts.instances.map((each) => ({ before: each, after: undefined })) : [];
    const affected = listServiceAccesses([...edits, ...nodeInstances].flatMap(listVersions), layouts, true);
    const caller = await callers.check(
      context,
      isNodeChanged && affected.length === 0 ? listLayoutAccesses(layouts, true) : affected,
    );
    if (caller === undefined && callers.isAnonymous(context)) {
      const action = await this.#findRefusal(draft, [...edits, ...nodeInstances]);
      if (action !== undefined) await callers.refuseAnonymous(action);
    }
    for (const edit of edits) {
      if (!(await withPermittedLayouts(layouts, (permitted) => this.#writeInstance(edit, permitted, caller))))
        return false;
    }
    const routed = edits.flatMap((edit) => (edit.after?.routes === undefined ? [] : edit.after));
    this.#invalidRoutes.check(routed);
    if (routed.length > 0 && !hasRouteLayout(layouts)) {
      log.warn({ node: name, reason: MISSING_ROUTE_LAYOUT }, 'routes have no effect');
    }
    if (before === after || (await this.#writeNode(name, after, caller))) return true;
    // For compatibility, permission on an instance's keys remains sufficient to register it.
    const reason = `the agent's user needs readwrite permission on ${formatNodePrefix(name)}`;
    if (edits.length === 0) throw new RequestError(403, `Permission denied: ${reason}`);
    log.warn({ node: name, reason }, 'cannot update an external node; only its instances were updated');
    return true;
  }

  async #findRefusal({ name, registered }: NodeDraft, edits: readonly InstanceEdit[]): Promise<string | undefined> {
    const existing = edits.flatMap(({ before }) => before ?? []);
    const closed = existing.find((each) => each.consul === undefined || each.consul.isProtected || hasRoutes(each));
    if (closed !== undefined) return describeChange(closed);
    return registered && findRefusedRegistration(registered, name, [formatOrigin(name)], this.#deps);
  }

  /** Consul would rename the node, which cannot be done atomically here. */
  #assertIdUnused(name: string, id: string): void {
    const { nodes } = this.#deps;
    const holder = [...nodes.listAll()].find((node) => node.id === id && node.name !== name);
    if (holder === undefined) return;
    throw new RequestError(409, `node ${holder.name} already has the ID ${id}; to rename a node, deregister it first`);
  }

  /** Resolves to false if a key is attached to a lease or has changed since the catalog read it. */
  async #writeInstance(edit: InstanceEdit, layouts: readonly Layout[], caller: Caller | undefined): Promise<boolean> {
    const { client, catalog } = this.#deps;
    const operations = new Map<string, RequestOp>();
    const compare = [];
    for (const layout of layouts) {
      for (const version of listVersions(edit)) {
        const key = layout.toKeyValue({ ...version, state: 'up' })?.key;
        if (key === undefined) continue;
        operations.set(key, del(key));
        compare.push(hasLease(key, 0n));
        if (layout.kind === 'json') compare.push(unchangedSince(key, edit.before?.modified ?? 0));
      }
      const pair = edit.after && layout.toKeyValue(edit.after);
      if (pair !== undefined) operations.set(pair.key, put(pair.key, Buffer.from(pair.value)));
    }
    const { succeeded, header } = await client.txn({ compare, success: [...operations.values()] }, caller?.attribution);
    if (succeeded) await catalog.waitForRevision(header!.revision, CATALOG_WAIT_MS);
    return succeeded;
  }

  /** Resolves to false if the agent lacks permission. */
  async #writeNode(name: string, value: string | undefined, caller: Caller | undefined): Promise<boolean> {
    const { client, nodes } = this.#deps;
    const key = formatExternalNodeKey(name);
    try {
      const success = [value === undefined ? del(key) : put(key, Buffer.from(value))];
      const { header } = await client.txn({ success }, caller?.attribution);
      await nodes.waitForRevision(header!.revision, CATALOG_WAIT_MS);
      return true;
    } catch (error) {
      if (isDenial(error)) return false;
      throw error;
    }
  }
}

function listVersions({ before, after }: InstanceEdit): AgentService[] {
  return [...(before ? [{ ...before, origin: formatOrigin(resolveNodeName(before)) }] : []), ...(after ? [after] : [])];
}
