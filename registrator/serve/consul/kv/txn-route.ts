/** `/v1/txn`: applies multiple KV operations atomically. */
import { type Context, Hono } from 'hono';
import { messageOf } from '../../../../lib/host/log.ts';
import { Refusal } from '../../../request-error.ts';
import { rejectOtherTenantFields } from '../protocol/tenancy.ts';
import { entryView, kvJson, parseWhole, WholeNumber } from './json.ts';
import { isWrite, type Operation } from './operations.ts';
import { answerKvError, type KvParts, limitValues } from './parts.ts';
import { checkLockSessions } from './session-access.ts';

/** Consul's limit since version 1.15 (previously 64). */
const OPERATIONS_MAX = 128;
const FIELDS = ['verb', 'key', 'value', 'flags', 'index', 'session', 'namespace', 'partition'];

/** Fields that Consul adds to the response of a read-only transaction. */
const READ_FIELDS = { Index: 0, LastContact: 0, KnownLeader: true, ConsistencyLevel: '' };

export function txnRoute({ root, store, access, sessions }: KvParts): Hono {
  const app = new Hono().basePath('/v1');
  app.onError(answerKvError(root));
  app.use('/txn', limitValues);
  app.put('/txn', async (context) => {
    const operations = await readOperations(context, root);
    const accesses = operations.map(({ verb, key }) => ({
      span: { key, isPrefix: verb.endsWith('-tree') },
      writes: isWrite(verb),
    }));
    const caller = await access.check(context, accesses);
    await checkLockSessions(caller, operations, sessions);
    const { results, failures, revision } = await store.run(operations, caller?.attribution);
    const onlyReads = accesses.every(({ writes }) => !writes);
    const views = results.map(({ key, entry, withValue }) => {
      const view = entryView(key.slice(root.length), entry, revision);
      return { KV: withValue ? view : { ...view, Value: null } };
    });
    const errors = failures.map(({ at, text }) => ({ OpIndex: at, What: text }));
    const hasFailed = errors.length > 0;
    const body = { Results: hasFailed ? null : views, Errors: hasFailed ? errors : null };
    if (onlyReads) {
      context.header('x-consul-knownleader', 'true');
      context.header('x-consul-lastcontact', '0');
    }
    return kvJson(context, onlyReads ? { ...body, ...READ_FIELDS } : body, hasFailed ? 409 : 200);
  });
  app.all('/txn', (context) => context.text(`method ${context.req.method} not allowed`, 405, { allow: 'PUT' }));
  return app;
}

async function readOperations({ req }: Context, root: string): Promise<Operation[]> {
  const text = await req.text();
  const refuse = (reason: string) => new Refusal(400, `Failed to parse body: ${reason}`);
  let body: unknown;
  try {
    body = parseWhole(text);
  } catch (error) {
    throw refuse(messageOf(error));
  }
  if (!Array.isArray(body)) throw refuse('expected a list of operations');
  if (body.length > OPERATIONS_MAX) {
    throw new Refusal(413, `Transaction contains too many operations (${body.length} > ${OPERATIONS_MAX})`);
  }
  return body.map((one: unknown) => {
    // The Go client sends the other operation types as null.
    const [kind, fields] = Object.entries(Object(one) as object).find(([, value]) => value !== null) ?? [];
    if (kind?.toLowerCase() !== 'kv') {
      throw refuse(`${kind ?? 'an empty operation'} is not supported; only KV operations are supported`);
    }
    return operationOf(fields, root, refuse);
  });
}

function operationOf(given: unknown, root: string, refuse: (reason: string) => Refusal): Operation {
  const fields = Object.fromEntries(
    Object.entries(Object(given) as object).map(([name, value]) => {
      if (!FIELDS.includes(name.toLowerCase())) throw refuse(`json: unknown field "${name}"`);
      return [name.toLowerCase(), value as unknown];
    }),
  );
  rejectOtherTenantFields(fields);
  const text = (name: string): string => {
    const value = fields[name] ?? '';
    if (typeof value === 'string') return value;
    throw refuse(`${name} is not a string`);
  };
  const whole = (name: string): string => {
    const value = fields[name] ?? 0;
    if (value instanceof WholeNumber && BigInt(value.digits) < 2n ** 64n) return value.digits;
    if (typeof value === 'number' && Number.isSafeInteger(value) && value >= 0) return String(value);
    throw refuse(`${name} is not an unsigned 64-bit integer`);
  };
  const base64 = text('value');
  if (!/^(?:[\w+/]{4})*(?:[\w+/]{2}==|[\w+/]{3}=)?$/.test(base64) || base64.includes('_')) {
    throw refuse('illegal base64 data');
  }
  const name = text('key');
  const verb = text('verb');
  const value = Buffer.from(base64, 'base64');
  const [flags, index] = [whole('flags'), Number(whole('index'))];
  return { verb, key: root + name, name, value, flags, index, session: text('session') };
}
