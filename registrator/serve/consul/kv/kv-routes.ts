/** The `/v1/kv/KEY` routes. */
import { type Context, Hono } from 'hono';
import { EMPTY_BYTES } from '../../../../core/util/bytes.ts';
import { RequestError } from '../../../request-error.ts';
import { consulJson } from '../protocol/views.ts';
import { JSON_HEADERS, stringifyKv, toEntryView } from './json.ts';
import type { ConsulKvOperation } from './operations.ts';
import {
  createKvErrorHandler,
  type KvRouteDeps,
  SharedReads,
  setIndex,
  validateReadParams,
  valueSizeLimit,
  waitIfBlocking,
} from './route-helpers.ts';
import { checkLockSessions } from './session-access.ts';

const UINT64_LIMIT = 2n ** 64n;
/** Prevents browsers from rendering a value as a page. */
const RAW_HEADERS = {
  'content-type': 'text/plain',
  'x-content-type-options': 'nosniff',
  'content-security-policy': 'sandbox',
};

interface Query {
  readonly form: 'keys' | 'recurse' | 'raw' | 'entry';
  readonly name: string;
  readonly separator: string;
  readonly isPretty: boolean;
}

interface ReadResult {
  /** Undefined if nothing was found. */
  readonly body: Uint8Array<ArrayBuffer> | undefined;
  readonly revision: number;
  /** The modify index, for single-key reads. */
  readonly modifyIndex?: number | undefined;
}

export function createKvRoutes(deps: KvRouteDeps): Hono {
  const app = new Hono().basePath('/v1');
  const shared = new SharedReads();
  app.onError(createKvErrorHandler(deps.root));
  app.use('/kv/*', valueSizeLimit);
  app.get('/kv/*', (context) => handleGet(context, deps, shared));
  app.put('/kv/*', (context) => handlePut(context, deps));
  app.delete('/kv/*', (context) => handleDelete(context, deps));
  app.all('/kv/*', (context) =>
    context.text(`method ${context.req.method} not allowed`, 405, { allow: 'OPTIONS,GET,PUT,DELETE' }),
  );
  return app;
}

async function handleGet(context: Context, deps: KvRouteDeps, shared: SharedReads): Promise<Response> {
  const { root, changes, access, waits } = deps;
  const params = context.req.query();
  const form = (['keys', 'recurse', 'raw'] as const).find((flag) => flag in params) ?? 'entry';
  const name = parseKeyName(context);
  const isPrefix = form === 'keys' || form === 'recurse';
  if (name === '' && !isPrefix) throw new RequestError(400, 'Missing key name');
  validateReadParams(context);
  const span = { key: root + name, isPrefix };
  await access.check(context, [{ span, writes: false }]);
  const wait = await waitIfBlocking(context, span, changes, waits);
  // The permission may have been revoked during the wait.
  if (wait.changeRevision !== undefined) await access.check(context, [{ span, writes: false }]);
  const query: Query = { form, name, separator: params.separator ?? '', isPretty: 'pretty' in params };
  const { body, revision, modifyIndex } = await shared.read(JSON.stringify(query), wait, () => runQuery(query, deps));
  await waits.pacer.waitForTurn();
  setIndex(context, modifyIndex ?? revision, modifyIndex === undefined ? wait.index : 0);
  if (body === undefined) return context.body(null, 404);
  return context.body(body, 200, form === 'raw' ? RAW_HEADERS : JSON_HEADERS);
}

async function runQuery({ form, name, separator, isPretty }: Query, { root, store }: KvRouteDeps): Promise<ReadResult> {
  const encode = (value: unknown) => Buffer.from(stringifyKv(value, isPretty));
  if (form === 'keys') {
    const { names, revision } = await store.listNames(root + name, separator);
    const relativeNames = names.map((key) => key.slice(root.length));
    return { revision, body: relativeNames.length === 0 && name !== '' ? undefined : encode(relativeNames) };
  }
  if (form === 'recurse') {
    const { entries, revision } = await store.list(root + name);
    const views = entries.map(([key, entry]) => toEntryView(key.slice(root.length), entry, revision));
    return { revision, body: views.length === 0 ? undefined : encode(views) };
  }
  const { entry, revision } = await store.read(root + name);
  const body = entry && (form === 'raw' ? new Uint8Array(entry.value) : encode([toEntryView(name, entry, revision)]));
  return { revision, body, modifyIndex: entry?.modified };
}

async function handlePut(context: Context, deps: KvRouteDeps): Promise<Response> {
  const name = requireKeyName(context);
  const { flags = '0', cas, acquire, release } = context.req.query();
  rejectConflictingFlags(context, { cas, acquire, release });
  const value = new Uint8Array(await context.req.arrayBuffer());
  const verb = cas !== undefined ? 'cas' : acquire !== undefined ? 'lock' : release !== undefined ? 'unlock' : 'set';
  const operation: ConsulKvOperation = {
    verb,
    key: deps.root + name,
    name,
    value,
    flags: String(parseUint64(flags)),
    index: Number(parseUint64(cas ?? '0')),
    session: acquire ?? release ?? '',
  };
  return consulJson(context, await applyOperation(context, deps, operation));
}

async function handleDelete(context: Context, deps: KvRouteDeps): Promise<Response> {
  const { recurse, cas } = context.req.query();
  rejectConflictingFlags(context, { recurse, cas });
  const name = recurse === undefined ? requireKeyName(context) : parseKeyName(context);
  const verb = recurse !== undefined ? 'delete-tree' : cas !== undefined ? 'delete-cas' : 'delete';
  const index = Number(parseUint64(cas ?? '0'));
  const operation = { verb, key: deps.root + name, name, index, value: EMPTY_BYTES, flags: '0', session: '' };
  return consulJson(context, await applyOperation(context, deps, operation));
}

/** Returns whether the operation succeeded. */
async function applyOperation(
  context: Context,
  { store, access, sessions }: KvRouteDeps,
  operation: ConsulKvOperation,
): Promise<boolean> {
  const span = { key: operation.key, isPrefix: operation.verb === 'delete-tree' };
  const caller = await access.check(context, [{ span, writes: true }]);
  await checkLockSessions(caller, [operation], sessions);
  const { failures } = await store.run([operation], caller?.attribution);
  const error = failures.find(({ isError }) => isError);
  if (error !== undefined) throw new RequestError(500, error.text);
  return failures.length === 0;
}

/**
 * Collapses repeated slashes. Consul redirects such requests instead, which makes many clients turn a PUT into a GET.
 */
function parseKeyName({ req }: Context): string {
  const path = new URL(req.url).pathname.replace(/\/{2,}/g, '/');
  try {
    return decodeURIComponent(path.slice('/v1/kv/'.length));
  } catch {
    throw new RequestError(400, 'Invalid key name: not valid UTF-8');
  }
}

function requireKeyName(context: Context): string {
  const name = parseKeyName(context);
  if (name === '') throw new RequestError(400, 'Missing key name');
  return name;
}

function rejectConflictingFlags({ req }: Context, modes: Readonly<Record<string, string | undefined>>): void {
  if (Object.values(modes).filter((mode) => mode !== undefined).length < 2) return;
  const query = new URLSearchParams(req.query() as Record<string, string>);
  query.sort();
  throw new RequestError(400, `Conflicting flags: ${query}`);
}

function parseUint64(text: string): bigint {
  const parseError = (reason: string) =>
    new RequestError(500, `strconv.ParseUint: parsing ${JSON.stringify(text)}: ${reason}`);
  if (!/^\d+$/.test(text)) throw parseError('invalid syntax');
  const value = BigInt(text);
  if (value >= UINT64_LIMIT) throw parseError('value out of range');
  return value;
}
