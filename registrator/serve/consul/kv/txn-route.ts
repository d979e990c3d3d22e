/** `/v1/txn`: applies multiple KV operations atomically. */
import { type Context, Hono } from 'hono';
import { toErrorMessage } from '../../../../lib/log/log.ts';
import { RequestError } from '../../../request-error.ts';
import { rejectOtherTenantFields } from '../protocol/tenancy.ts';
import { LargeInteger, parseLosslessJson, sendKvJson, toEntryView } from './json.ts';
import { type ConsulKvOperation, isWrite } from './operations.ts';
import { createKvErrorHandler, type KvRouteDeps, valueSizeLimit } from './route-helpers.ts';
import { checkLockSessions } from './session-access.ts';

/** Consul's limit since version 1.15 (previously 64). */
const OPERATIONS_MAX = 128;
const FIELDS = ['verb', 'key', 'value', 'flags', 'index', 'session', 'namespace', 'partition'];

/** Fields that Consul adds to the response of a read-only transaction. */
const READ_ONLY_RESPONSE_FIELDS = { Index: 0, LastContact: 0, KnownLeader: true, ConsistencyLevel: '' };

export function createTxnRoute({ root, store, access, sessions }: KvRouteDeps): Hono {
  const app = new Hono().basePath('/v1');
  app.onError(createKvErrorHandler(root));
  app.use('/txn', valueSizeLimit);
  app.put('/txn', async (context) => {
    const operations = await readOperations(context, root);
    const accesses = operations.map(({ verb, key }) => ({
      span: { key, isPrefix: verb.endsWith('-tree') },
      writes: isWrite(verb),
    }));
    const caller = await access.check(context, accesses);
    await checkLockSessions(caller, operations, sessions);
    const { results, failures, revision } = await store.run(operations, caller?.attribution);
    const isReadOnly = accesses.every(({ writes }) => !writes);
    const views = results.map(({ key, entry, withValue }) => {
      const view = toEntryView(key.slice(root.length), entry, revision);
      return { KV: withValue ? view : { ...view, Value: null } };
    });
    const errors = failures.map(({ at, text }) => ({ OpIndex: at, What: text }));
    const hasFailed = errors.length > 0;
    const body = { Results: hasFailed ? null : views, Errors: hasFailed ? errors : null };
    if (isReadOnly) {
      context.header('x-consul-knownleader', 'true');
      context.header('x-consul-lastcontact', '0');
    }
    return sendKvJson(context, isReadOnly ? { ...body, ...READ_ONLY_RESPONSE_FIELDS } : body, hasFailed ? 409 : 200);
  });
  app.all('/txn', (context) => context.text(`method ${context.req.method} not allowed`, 405, { allow: 'PUT' }));
  return app;
}

async function readOperations({ req }: Context, root: string): Promise<ConsulKvOperation[]> {
  const text = await req.text();
  const parseError = (reason: string) => new RequestError(400, `Failed to parse body: ${reason}`);
  let body: unknown;
  try {
    body = parseLosslessJson(text);
  } catch (error) {
    throw parseError(toErrorMessage(error));
  }
  if (!Array.isArray(body)) throw parseError('expected a list of operations');
  if (body.length > OPERATIONS_MAX) {
    throw new RequestError(413, `Transaction contains too many operations (${body.length} > ${OPERATIONS_MAX})`);
  }
  return body.map((item: unknown) => {
    // The Go client sends the other operation types as null.
    const [kind, fields] = Object.entries(Object(item) as object).find(([, value]) => value !== null) ?? [];
    if (kind?.toLowerCase() !== 'kv') {
      throw parseError(`${kind ?? 'an empty operation'} is not supported; only KV operations are supported`);
    }
    return parseOperation(fields, root, parseError);
  });
}

function parseOperation(input: unknown, root: string, parseError: (reason: string) => RequestError): ConsulKvOperation {
  const fields = Object.fromEntries(
    Object.entries(Object(input) as object).map(([name, value]) => {
      if (!FIELDS.includes(name.toLowerCase())) throw parseError(`json: unknown field "${name}"`);
      return [name.toLowerCase(), value as unknown];
    }),
  );
  rejectOtherTenantFields(fields);
  const readString = (name: string): string => {
    const value = fields[name] ?? '';
    if (typeof value === 'string') return value;
    throw parseError(`${name} is not a string`);
  };
  const readUint64 = (name: string): string => {
    const value = fields[name] ?? 0;
    if (value instanceof LargeInteger && BigInt(value.digits) < 2n ** 64n) return value.digits;
    if (typeof value === 'number' && Number.isSafeInteger(value) && value >= 0) return String(value);
    throw parseError(`${name} is not an unsigned 64-bit integer`);
  };
  const base64 = readString('value');
  if (!/^(?:[\w+/]{4})*(?:[\w+/]{2}==|[\w+/]{3}=)?$/.test(base64) || base64.includes('_')) {
    throw parseError('illegal base64 data');
  }
  const name = readString('key');
  const verb = readString('verb');
  const value = Buffer.from(base64, 'base64');
  const [flags, index] = [readUint64('flags'), Number(readUint64('index'))];
  return { verb, key: root + name, name, value, flags, index, session: readString('session') };
}
