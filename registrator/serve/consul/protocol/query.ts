/** Parses the query parameters common to Consul API requests. Error messages match Consul's. */
import type { Context } from 'hono';
import { parseGoDuration } from '../../../../lib/flags/duration.ts';
import { parseGoBoolean } from '../../../../lib/text/go-boolean.ts';
import { RequestError } from '../../../request-error.ts';
import { compileFilter, type EntrySelector, type FilterFields } from '../filter/filter.ts';
import { FilterError } from '../filter/syntax.ts';
import { getDatacenter } from './datacenter.ts';

/** Default and maximum wait time of a blocking query. */
const WAIT_DEFAULT_MS = 5 * 60_000;
const WAIT_MAX_MS = 10 * 60_000;
/** Maximum random jitter, as a fraction of the wait time, so that blocked clients do not all return at once. */
const WAIT_JITTER = 1 / 16;
const INDEX_LIMIT = 2n ** 64n;

export interface BlockingParams {
  /** Block until the index exceeds this value. 0 for a non-blocking query. */
  readonly index: number;
  readonly waitMs: number;
}

/** @throws Refusal */
export function readBlockingParams({ req }: Context): BlockingParams {
  const index = req.query('index') ?? '';
  const wait = req.query('wait') ?? '';
  const waitMs = wait === '' ? WAIT_DEFAULT_MS : parseGoDuration(wait.replace(/^[+-]/, ''));
  if (waitMs === undefined) throw new RequestError(400, 'Invalid wait time');
  if (!/^\d*$/.test(index) || BigInt(index) >= INDEX_LIMIT) throw new RequestError(400, 'Invalid index');
  const limitMs = wait.startsWith('-') || waitMs === 0 ? WAIT_DEFAULT_MS : Math.min(waitMs, WAIT_MAX_MS);
  return { index: Number(index), waitMs: limitMs * (1 + Math.random() * WAIT_JITTER) };
}

/** Rejects requests for another datacenter, whose services are not in this store. */
export function rejectOtherDatacenter(context: Context, name = context.req.query('dc')): void {
  if (name && name !== getDatacenter(context)) throw new RequestError(500, 'No path to datacenter');
}

/** Rejects mutually exclusive consistency modes. */
export function rejectConflictingModes({ req }: Context): void {
  if (!isPresent(req.query('consistent'))) return;
  const other = ['stale', 'cached'].find((name) => isPresent(req.query(name)));
  if (other === undefined) return;
  throw new RequestError(400, `Cannot specify ?${other} with ?consistent, conflicting semantics.`);
}

function isPresent(value: string | undefined): boolean {
  return value !== undefined;
}

/** Reads a parameter like `?passing`, which means true if it has no value. */
export function readFlag({ req }: Context, name: string): boolean {
  const value = req.query(name);
  if (value === undefined) return false;
  const flag = value === '' ? true : parseGoBoolean(value);
  if (flag === undefined) throw new RequestError(400, `Invalid value for ?${name}`);
  return flag;
}

/**
 * Reads `?node-meta=KEY:VALUE`. As in Consul, the last value for a key wins, and a missing value is the empty string.
 */
export function readNodeMeta({ req }: Context): [key: string, value: string][] {
  const pairs = (req.queries('node-meta') ?? []).map((pair) => pair.split(':'));
  return [...new Map(pairs.map(([key = '', ...value]) => [key, value.join(':')]))];
}

/** Returns a function that selects the entries for which `?filter=` is true. */
export function readFilter({ req }: Context, fields: FilterFields): EntrySelector {
  const select = translateFilterErrors(() => compileFilter(req.query('filter') ?? '', fields));
  return (entries) => translateFilterErrors(() => select(entries));
}

function translateFilterErrors<T>(work: () => T): T {
  try {
    return work();
  } catch (error) {
    if (!(error instanceof FilterError)) throw error;
    throw new RequestError(500, `Failed to create boolean expression evaluator: ${error.message}`);
  }
}
