/** The `/v1/kv/KEY` routes. */
import { type Context, Hono } from 'hono';
import { EMPTY_BYTES } from '../../../../core/util/bytes.ts';
import { Refusal } from '../../../request-error.ts';
import { consulJson } from '../protocol/views.ts';
import { entryView, JSON_HEADERS, kvText } from './json.ts';
import type { Operation } from './operations.ts';
import { answerKvError, checkRead, type KvParts, limitValues, SharedReads, setIndex, waited } from './parts.ts';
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

interface Answer {
  /** Undefined if nothing was found. */
  readonly body: Uint8Array<ArrayBuffer> | undefined;
  readonly revision: number;
  /** The modify index, for single-key reads. */
  readonly modified?: number | undefined;
}

export function kvRoutes(parts: KvParts): Hono {
  const app = new Hono().basePath('/v1');
  const shared = new SharedReads();
  app.onError(answerKvError(parts.root));
  app.use('/kv/*', limitValues);
  app.get('/kv/*', (context) => read(context, parts, shared));
  app.put('/kv/*', (context) => write(context, parts));
  app.delete('/kv/*', (context) => remove(context, parts));
  app.all('/kv/*', (context) =>
    context.text(`method ${context.req.method} not allowed`, 405, { allow: 'OPTIONS,GET,PUT,DELETE' }),
  );
  return app;
}

async function read(context: Context, parts: KvParts, shared: SharedReads): Promise<Response> {
  const { root, changes, access, waits } = parts;
  const given = context.req.query();
  const form = (['keys', 'recurse', 'raw'] as const).find((flag) => flag in given) ?? 'entry';
  const name = nameOf(context);
  const isPrefix = form === 'keys' || form === 'recurse';
  if (name === '' && !isPrefix) throw new Refusal(400, 'Missing key name');
  checkRead(context);
  const span = { key: root + name, isPrefix };
  await access.check(context, [{ span, writes: false }]);
  const wait = await waited(context, span, changes, waits);
  // The permission may have been revoked during the wait.
  if (wait.changed !== undefined) await access.check(context, [{ span, writes: false }]);
  const query: Query = { form, name, separator: given.separator ?? '', isPretty: 'pretty' in given };
  const { body, revision, modified } = await shared.read(JSON.stringify(query), wait, () => answerOf(query, parts));
  await waits.pacer.turn();
  setIndex(context, modified ?? revision, modified === undefined ? wait.index : 0);
  if (body === undefined) return context.body(null, 404);
  return context.body(body, 200, form === 'raw' ? RAW_HEADERS : JSON_HEADERS);
}

async function answerOf({ form, name, separator, isPretty }: Query, { root, store }: KvParts): Promise<Answer> {
  const encode = (value: unknown) => Buffer.from(kvText(value, isPretty));
  if (form === 'keys') {
    const { names, revision } = await store.names(root + name, separator);
    const own = names.map((key) => key.slice(root.length));
    return { revision, body: own.length === 0 && name !== '' ? undefined : encode(own) };
  }
  if (form === 'recurse') {
    const { entries, revision } = await store.list(root + name);
    const views = entries.map(([key, entry]) => entryView(key.slice(root.length), entry, revision));
    return { revision, body: views.length === 0 ? undefined : encode(views) };
  }
  const { entry, revision } = await store.read(root + name);
  const body = entry && (form === 'raw' ? new Uint8Array(entry.value) : encode([entryView(name, entry, revision)]));
  return { revision, body, modified: entry?.modified };
}

async function write(context: Context, parts: KvParts): Promise<Response> {
  const name = requiredName(context);
  const { flags = '0', cas, acquire, release } = context.req.query();
  refuseSeveral(context, { cas, acquire, release });
  const value = new Uint8Array(await context.req.arrayBuffer());
  const verb = cas !== undefined ? 'cas' : acquire !== undefined ? 'lock' : release !== undefined ? 'unlock' : 'set';
  const operation: Operation = {
    verb,
    key: parts.root + name,
    name,
    value,
    flags: String(uint64(flags)),
    index: Number(uint64(cas ?? '0')),
    session: acquire ?? release ?? '',
  };
  return consulJson(context, await change(context, parts, operation));
}

async function remove(context: Context, parts: KvParts): Promise<Response> {
  const { recurse, cas } = context.req.query();
  refuseSeveral(context, { recurse, cas });
  const name = recurse === undefined ? requiredName(context) : nameOf(context);
  const verb = recurse !== undefined ? 'delete-tree' : cas !== undefined ? 'delete-cas' : 'delete';
  const index = Number(uint64(cas ?? '0'));
  const operation = { verb, key: parts.root + name, name, index, value: EMPTY_BYTES, flags: '0', session: '' };
  return consulJson(context, await change(context, parts, operation));
}

/** Returns whether the operation succeeded. */
async function change(context: Context, { store, access, sessions }: KvParts, operation: Operation): Promise<boolean> {
  const span = { key: operation.key, isPrefix: operation.verb === 'delete-tree' };
  const caller = await access.check(context, [{ span, writes: true }]);
  await checkLockSessions(caller, [operation], sessions);
  const { failures } = await store.run([operation], caller?.attribution);
  const error = failures.find(({ isError }) => isError);
  if (error !== undefined) throw new Refusal(500, error.text);
  return failures.length === 0;
}

/**
 * Collapses repeated slashes. Consul redirects such requests instead, which makes many clients turn a PUT into a GET.
 */
function nameOf({ req }: Context): string {
  const path = new URL(req.url).pathname.replace(/\/{2,}/g, '/');
  try {
    return decodeURIComponent(path.slice('/v1/kv/'.length));
  } catch {
    throw new Refusal(400, 'Invalid key name: not valid UTF-8');
  }
}

function requiredName(context: Context): string {
  const name = nameOf(context);
  if (name === '') throw new Refusal(400, 'Missing key name');
  return name;
}

function refuseSeveral({ req }: Context, modes: Readonly<Record<string, string | undefined>>): void {
  if (Object.values(modes).filter((mode) => mode !== undefined).length < 2) return;
  const query = new URLSearchParams(req.query());
  query.sort();
  throw new Refusal(400, `Conflicting flags: ${query}`);
}

function uint64(text: string): bigint {
  const refuse = (reason: string) => new Refusal(500, `strconv.ParseUint: parsing ${JSON.stringify(text)}: ${reason}`);
  if (!/^\d+$/.test(text)) throw refuse('invalid syntax');
  const value = BigInt(text);
  if (value >= UINT64_LIMIT) throw refuse('value out of range');
  return value;
}
