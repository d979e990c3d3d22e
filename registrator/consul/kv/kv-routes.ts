/** `/v1/kv/KEY`. */
import { type Context, Hono } from 'hono';
import { EMPTY_BYTES } from '../../../core/util/bytes.ts';
import { Refusal } from '../../api/refusal.ts';
import { consulJson } from '../views.ts';
import { entryView, kvJson } from './json.ts';
import type { Operation } from './operations.ts';
import { answerError, checkRead, type KvParts, limitValues, SharedReads, setIndex, waited } from './parts.ts';
import { checkLockSessions } from './session-access.ts';

const UINT64_LIMIT = 2n ** 64n;

export function kvRoutes(parts: KvParts): Hono {
  const app = new Hono().basePath('/v1');
  const shared = new SharedReads();
  app.onError(answerError);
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
  const { root, store, changes, access, waits } = parts;
  const { recurse, keys, raw, separator = '' } = context.req.query();
  const name = nameOf(context);
  const isPrefix = recurse !== undefined || keys !== undefined;
  if (name === '' && !isPrefix) throw new Refusal(400, 'Missing key name');
  checkRead(context);
  const span = { key: root + name, isPrefix };
  await access.check(context, [{ span, writes: false }]);
  const wait = await waited(context, span, changes, waits);
  // The permission may have been revoked during the wait.
  if (wait.changed !== undefined) await access.check(context, [{ span, writes: false }]);
  if (keys !== undefined) {
    const { names, revision } = await store.names(span.key);
    setIndex(context, revision, wait.index);
    const own = names.map((key) => key.slice(root.length));
    const found = folded(own, name, separator);
    return found.length === 0 && name !== '' ? context.body(null, 404) : consulJson(context, found);
  }
  if (isPrefix) {
    const { entries, revision } = await shared.read(span, wait, () => store.list(span.key));
    setIndex(context, revision, wait.index);
    if (entries.length === 0) return context.body(null, 404);
    const views = entries.map(([key, entry]) => entryView(key.slice(root.length), entry, revision));
    return kvJson(context, views);
  }
  const { entry, revision } = await shared.read(span, wait, () => store.read(span.key));
  setIndex(context, entry?.modified ?? revision, entry === undefined ? wait.index : 0);
  if (entry === undefined) return context.body(null, 404);
  if (raw === undefined) return kvJson(context, [entryView(name, entry, revision)]);
  return context.body(new Uint8Array(entry.value), 200, {
    'content-type': 'text/plain',
    // A browser must not run a value as a page.
    'x-content-type-options': 'nosniff',
    'content-security-policy': 'sandbox',
  });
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

/** Returns whether the operation has succeeded. */
async function change(context: Context, { store, access, sessions }: KvParts, operation: Operation): Promise<boolean> {
  const span = { key: operation.key, isPrefix: operation.verb === 'delete-tree' };
  const caller = await access.check(context, [{ span, writes: true }]);
  await checkLockSessions(caller, [operation], sessions);
  const { failures } = await store.run([operation]);
  const error = failures.find(({ isError }) => isError);
  if (error !== undefined) throw new Refusal(500, error.text);
  return failures.length === 0;
}

/** Two slashes count as one: Consul redirects such requests, which turns the PUT of many clients into a GET. */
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

/** Cuts the names after the first separator behind the prefix, and returns each once. */
function folded(names: readonly string[], prefix: string, separator: string): string[] {
  if (separator === '') return [...names];
  const cut = names.map((name) => {
    const at = name.indexOf(separator, prefix.length);
    return at < 0 ? name : name.slice(0, at + separator.length);
  });
  return [...new Set(cut)];
}
