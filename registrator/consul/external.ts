/**
 * `/v1/catalog/register` and `/v1/catalog/deregister`: services that no agent watches, such as a provider's database.
 * They are written in the layouts of this agent, but without a lease: they stay until somebody deregisters them.
 */
import { type Context, Hono } from 'hono';
import { z } from 'zod';
import type { KeyCalls } from '../../client/key-calls.ts';
import { del, hasLease, put } from '../../client/txn.ts';
import { RosterError } from '../../core/errors.ts';
import type { RequestOp } from '../../core/wire/messages.ts';
import { messageOf } from '../../lib/host/log.ts';
import { readJson } from '../api/body.ts';
import { Refusal } from '../api/refusal.ts';
import type { Catalog } from '../catalog/catalog.ts';
import { nodeNameOf } from '../catalog/node.ts';
import type { Service } from '../service.ts';
import type { Layout } from '../write/layouts.ts';
import { withPermittedLayouts } from '../write/permitted-layouts.ts';
import type { Callers } from './access/callers.ts';
import { serviceAccesses } from './access/service-keys.ts';
import { consulForm } from './definition/form.ts';
import { plainFields } from './definition/schema.ts';
import { consulJson, DATACENTER } from './views.ts';

/** Limit on the wait until this agent's own copy shows a change, in milliseconds. */
const COPY_WAIT_MS = 5_000;

const text = z.string().nullish();
const ignored = z.unknown().optional();
const check = z.looseObject({ status: text, serviceid: text });
const registration = z.strictObject({
  node: z.string({ error: 'Must provide node' }).regex(/^[^\s/:]+$/, { error: 'Must provide node' }),
  address: text,
  datacenter: text,
  service: z.looseObject({ id: text, service: text }).nullish(),
  check: check.nullish(),
  checks: z.array(check).nullish(),
  // What the store does not keep.
  id: ignored,
  nodemeta: ignored,
  taggedaddresses: ignored,
  skipnodeupdate: ignored,
  partition: ignored,
});
const removal = z.looseObject({
  node: z.string({ error: 'Must provide node' }).min(1, { error: 'Must provide node' }),
  datacenter: text,
  serviceid: text,
  checkid: text,
});

export interface ExternalParts {
  readonly client: KeyCalls;
  readonly catalog: Catalog;
  readonly layouts: readonly Layout[];
  readonly callers: Callers;
}

export function externalRoutes({ client, catalog, layouts, callers }: ExternalParts): Hono {
  const app = new Hono().basePath('/v1');
  app.onError((error, context) => {
    if (error instanceof Refusal) return context.text(error.message, error.status);
    if (error instanceof RosterError) return context.text(messageOf(error), 500);
    throw error;
  });
  /** Returns the services of the node as this agent's copy has them, whoever has registered them. */
  const known = async (node: string, id: string | undefined): Promise<Service[]> => {
    catalog.start();
    await catalog.after(0, COPY_WAIT_MS);
    const found = catalog.all().filter((one) => nodeNameOf(one) === node);
    const wanted = found.filter((one) => id === undefined || one.id === id || one.id.startsWith(`${node}:${id}:`));
    return wanted.map((one) => ({ ...one, origin: originOf(node) }));
  };
  /** Returns false without a change if an agent keeps one of the services current. */
  const write = (services: readonly Service[], gone: readonly Service[]): Promise<boolean> =>
    withPermittedLayouts(layouts, (permitted) => writeIn(permitted, services, gone));
  const writeIn = async (
    permitted: readonly Layout[],
    services: readonly Service[],
    gone: readonly Service[],
  ): Promise<boolean> => {
    const changes = new Map<string, RequestOp>();
    for (const layout of permitted) {
      for (const one of [...gone, ...services]) {
        const key = layout.pair({ ...one, state: 'up' })?.key;
        if (key !== undefined) changes.set(key, del(key));
      }
      for (const one of services) {
        const pair = layout.pair(one);
        if (pair !== undefined) changes.set(pair.key, put(pair.key, Buffer.from(pair.value)));
      }
    }
    const compare = [...changes.keys()].map((key) => hasLease(key, 0n));
    const { succeeded, header } = await client.txn({ compare, success: [...changes.values()] });
    if (succeeded) await catalog.after(header!.revision - 1, COPY_WAIT_MS);
    return succeeded;
  };

  app.put('/catalog/register', async (context) => {
    const { node, address, service, check: one, checks, ...rest } = await read(context, registration);
    refuseDatacenter(rest.datacenter);
    if (!address) throw new Refusal(500, 'Must provide address if SkipNodeUpdate is not set');
    const all = [one, ...(checks ?? [])].filter((given) => given !== undefined && given !== null);
    const id = service?.id || service?.service || all.find(({ serviceid }) => serviceid)?.serviceid;
    if (!id) throw new Refusal(400, "cannot register a node without a service; set Service or the check's ServiceID");
    const before = await known(node, id);
    const [given = before[0]] = service ? [serviceOf(service, node, address)] : [];
    if (given === undefined) throw new Refusal(500, `Missing service registration: ${node} has no service ${id}`);
    const isFailing = all.some(({ status }) => status !== 'passing' && status !== 'warning');
    const state = isFailing ? 'failing' : 'up';
    await callers.check(context, serviceAccesses([given, ...before], layouts, true));
    if (await write([{ ...given, state }], before)) return consulJson(context, true);
    throw new Refusal(409, `${given.name} (${given.id}) is managed by an agent; change it through that agent`);
  });
  app.put('/catalog/deregister', async (context) => {
    const { node, datacenter, serviceid, checkid } = await read(context, removal);
    refuseDatacenter(datacenter);
    // A service has one status here, so that its check ends with it.
    if (checkid && !serviceid)
      throw new Refusal(400, 'cannot deregister a check separately from its service; set ServiceID');
    const gone = await known(node, serviceid || undefined);
    await callers.check(context, serviceAccesses(gone, layouts, true));
    for (const service of gone) await write([], [service]);
    return consulJson(context, true);
  });
  for (const path of ['/catalog/register', '/catalog/deregister']) {
    app.all(path, (context) => context.text(`method ${context.req.method} not allowed`, 405, { allow: 'PUT' }));
  }
  return app;
}

/** The id begins with the node, like those of its agent would. */
function serviceOf(fields: object, node: string, address: string): Service {
  const { service: name, address: own, ...rest } = fields as Record<string, unknown>;
  const context = { hostname: node, tags: [], ownAddress: () => address };
  const { service } = consulForm({ ...rest, name, address: own || address }, context, false);
  return { ...service, origin: originOf(node) };
}

function originOf(node: string): string {
  return `catalog:${node}`;
}

async function read<T>(context: Context, schema: z.ZodType<T>): Promise<T> {
  const body = Object(plainFields(await readJson(context))) as Record<string, unknown>;
  const fields = Object.entries(body).map(([name, value]) => [name, INNER.has(name) ? inner(value) : value]);
  const result = schema.safeParse(Object.fromEntries(fields));
  if (result.success) return result.data;
  const { path, message } = result.error.issues[0]!;
  if (message.startsWith('Must provide')) throw new Refusal(500, message);
  throw new Refusal(400, `Request decode failed: ${[path.join('.'), message].filter(Boolean).join(': ')}`);
}

/** Their fields can have names in any case, too. */
const INNER = new Set(['service', 'check', 'checks']);

function inner(value: unknown): unknown {
  return Array.isArray(value) ? value.map(plainFields) : plainFields(value);
}

function refuseDatacenter(datacenter: string | null | undefined): void {
  if (datacenter && datacenter !== DATACENTER) throw new Refusal(500, 'No path to datacenter');
}
