/**
 * Query parameters for `/kv/...`. One table of names, types and applicable request kinds drives both the parser and the
 * OpenAPI document. Unknown parameters are rejected, so that a typo cannot widen the scope of a DELETE.
 */
import type { ByteString } from '../../../core/util/bytes.ts';
import { badRequest } from './errors.ts';

export const REQUEST_KINDS = [
  'read',
  'list',
  'children',
  'history',
  'watch',
  'put',
  'delete',
  'delete-prefix',
] as const;
export type RequestKind = (typeof REQUEST_KINDS)[number];

type ParameterKind = 'flag' | 'number' | 'text' | readonly string[];

export interface QueryParameter {
  readonly name: string;
  readonly kind: ParameterKind;
  readonly uses: readonly RequestKind[];
  /** Description for the OpenAPI document. The first sentence summarizes the parameter. */
  readonly text: string;
}

/** Maximum page size and revision: the largest integer that a JSON number represents exactly. */
const NUMBER_MAX = Number.MAX_SAFE_INTEGER;

const READ_KINDS: readonly RequestKind[] = ['read', 'list', 'children'];

const PARAMETER_TABLE = [
  {
    name: 'prefix',
    kind: 'flag',
    uses: ['list', 'history', 'watch', 'delete-prefix'],
    text: 'Treats the key in the path as a prefix and selects all keys under it.',
  },
  {
    name: 'children',
    kind: 'flag',
    uses: ['children'],
    text: 'Lists the direct children of the key in the path. Deeper keys are grouped at the next delimiter.',
  },
  {
    name: 'history',
    kind: 'flag',
    uses: ['history'],
    text: 'Lists changes to the key with their author, time, and reason, newest first.',
  },
  { name: 'watch', kind: 'flag', uses: ['watch'], text: 'Streams changes until the client disconnects.' },
  {
    name: 'rev',
    kind: 'number',
    uses: [...READ_KINDS, 'watch'],
    text: 'Reads at this revision, or starts a watch from it.',
  },
  {
    name: 'at',
    kind: 'text',
    uses: READ_KINDS,
    text: 'Reads the data as of a timestamp such as `2026-12-24T18:00:00Z`, or a Unix time in milliseconds.',
  },
  {
    name: 'authors',
    kind: 'flag',
    uses: ['read', 'list', 'watch'],
    text: 'Includes the author, time, and reason for each entry. With this option, a single key is returned as JSON.',
  },
  {
    name: 'limit',
    kind: 'number',
    uses: ['list', 'children', 'history'],
    text: 'Maximum number of entries per page. The `next` field contains the cursor for the next page.',
  },
  {
    name: 'cursor',
    kind: 'text',
    uses: ['list', 'children', 'history'],
    text: 'The `next` value from the previous page. All pages are read at the same revision.',
  },
  { name: 'delimiter', kind: 'text', uses: ['children'], text: 'Separator between key levels. Defaults to `/`.' },
  { name: 'keys-only', kind: 'flag', uses: ['list'], text: 'Omits the values.' },
  { name: 'count', kind: 'flag', uses: ['list'], text: 'Returns only the number of keys.' },
  {
    name: 'sort',
    kind: ['key', 'version', 'create', 'mod', 'value'],
    uses: ['list'],
    text: 'Field to sort by. Defaults to `key`. For other fields, the server must read the whole range first.',
  },
  { name: 'order', kind: ['asc', 'desc'], uses: ['list'], text: 'Sort order. Defaults to ascending.' },
  {
    name: 'serializable',
    kind: 'flag',
    uses: READ_KINDS,
    text: 'Reads local data without contacting other members. The result may be stale.',
  },
  {
    name: 'prev',
    kind: 'flag',
    uses: ['put', 'delete', 'watch'],
    text: 'Includes the previous value. Requires read permission.',
  },
  {
    name: 'ttl',
    kind: 'number',
    uses: ['put'],
    text: 'Seconds until the key expires, unless it is written again. The server may raise this to its minimum TTL.',
  },
  { name: 'lease', kind: 'text', uses: ['put'], text: 'Attaches the key to the lease with this hexadecimal ID.' },
  {
    name: 'all',
    kind: 'flag',
    uses: ['delete-prefix'],
    text: 'Confirms that you want to delete every key in the store.',
  },
] as const satisfies readonly QueryParameter[];

export const PARAMETERS: readonly QueryParameter[] = PARAMETER_TABLE;

export type ParameterName = (typeof PARAMETER_TABLE)[number]['name'];

export class Parameters {
  readonly use: RequestKind;
  readonly #values: ReadonlyMap<string, ByteString>;

  private constructor(use: RequestKind, values: ReadonlyMap<string, ByteString>) {
    this.use = use;
    this.#values = values;
  }

  /** Throws a RosterError for the first invalid parameter. */
  static parse(method: string, query: readonly (readonly [string, ByteString])[]): Parameters {
    const values = new Map<string, ByteString>();
    for (const [name, value] of query) {
      const parameter = PARAMETERS.find((each) => each.name === name);
      if (parameter === undefined) throw unknownParameterError(name);
      if (values.has(name)) throw invalidParameterError(name, 'is specified more than once', 'Remove the duplicate.');
      validateValue(parameter, value);
      if (parameter.kind !== 'flag') values.set(name, value);
      else if (parseFlag(value) === true) values.set(name, '');
    }
    const use = classifyRequest(method, values);
    for (const name of values.keys()) {
      const { uses } = PARAMETERS.find((each) => each.name === name)!;
      if (!uses.includes(use))
        throw invalidParameterError(
          name,
          `cannot be used with ${describeRequestKind(use)}`,
          `Use it with: ${uses.map(describeRequestKind).join('; ')}.`,
        );
    }
    return new Parameters(use, values);
  }

  /** Returns a copy with `at` replaced by the revision that it resolved to. */
  withRevision(revision: number): Parameters {
    const values = new Map(this.#values);
    values.delete('at');
    values.set('rev', `${revision}`);
    return new Parameters(this.use, values);
  }

  flag(name: ParameterName): boolean {
    return this.#values.has(name);
  }

  text(name: ParameterName): ByteString | undefined {
    return this.#values.get(name);
  }

  number(name: ParameterName): number | undefined {
    const value = this.#values.get(name);
    return value === undefined ? undefined : Number(value);
  }
}

function classifyRequest(method: string, values: ReadonlyMap<string, unknown>): RequestKind {
  if (method === 'PUT') return 'put';
  if (method === 'DELETE') return values.has('prefix') ? 'delete-prefix' : 'delete';
  if (values.has('watch')) return 'watch';
  if (values.has('children')) return 'children';
  if (values.has('history')) return 'history';
  return values.has('prefix') || values.has('count') ? 'list' : 'read';
}

function describeRequestKind(use: RequestKind): string {
  if (use === 'read') return 'GET';
  if (use === 'put' || use === 'delete') return use.toUpperCase();
  if (use === 'delete-prefix') return 'DELETE ?prefix';
  return `GET ?${use === 'list' ? 'prefix' : use}`;
}

function parseFlag(value: string): boolean | undefined {
  if (value === '' || value === 'true' || value === '1') return true;
  return value === 'false' || value === '0' ? false : undefined;
}

function validateValue({ name, kind }: QueryParameter, value: ByteString): void {
  if (kind === 'flag') {
    if (parseFlag(value) !== undefined) return;
    throw invalidParameterError(
      name,
      `has an invalid value: "${value}"`,
      `Use ?${name} without a value, and put the key in the path.`,
    );
  }
  if (kind === 'number') {
    if (/^[1-9][0-9]{0,15}$/.test(value) && Number(value) <= NUMBER_MAX) return;
    throw invalidParameterError(name, `has an invalid value: "${value}"`, 'Use a positive integer.');
  }
  if (kind === 'text') {
    if (value !== '') return;
    throw invalidParameterError(name, 'is empty', 'Provide a value, or omit the parameter.');
  }
  if (!kind.includes(value))
    throw invalidParameterError(name, `has an invalid value: "${value}"`, `Use one of: ${kind.join(', ')}.`);
}

function invalidParameterError(name: string, problem: string, hint: string) {
  return badRequest('BadParameter', `parameter "${name}" ${problem}`, hint);
}

function unknownParameterError(name: string) {
  const names = PARAMETERS.map((each) => each.name).join(', ');
  return badRequest('BadParameter', `unknown parameter "${name}"`, `Supported parameters: ${names}.`);
}
