/** The client port's OpenAPI 3.1 document, generated from the `/kv/` parameter table and the JSON gateway paths. */

import { rpcs } from '../../../core/rpc/table.ts';
import { ROSTER_VERSION } from '../../config/version.ts';
import { PARAMETERS, type QueryParameter, type RequestKind } from './parameters.ts';

type Json = Record<string, unknown>;

const json = (schema: Json): Json => ({ 'application/json': { schema } });
const ref = (name: string): Json => ({ $ref: `#/components/schemas/${name}` });
const integer = (description: string): Json => ({ type: 'integer', minimum: 0, description });
const text = (description: string): Json => ({ type: 'string', description });
const object = (properties: Json, required: readonly string[] = []): Json => ({ type: 'object', properties, required });
const list = (items: Json): Json => ({ type: 'array', items });

const BASE64 = {
  type: 'string',
  const: 'base64',
  description: 'Present when the corresponding field is base64-encoded because it is not valid UTF-8.',
};
const LEASE = text('Hexadecimal ID of the lease that the key is attached to.');
const REVISION = integer('Store revision for this response.');

const AUTHOR = {
  anyOf: [ref('Author'), { type: 'null' }],
  description: 'Author of the change, or null if none was recorded.',
};

const SCHEMAS: Json = {
  Author: object(
    {
      time: { type: 'string', format: 'date-time', description: 'When the leader accepted the change.' },
      name: text('The authenticated user, or the name supplied by the client.'),
      kind: {
        type: 'string',
        enum: ['unknown', 'user', 'claimed', 'lease'],
        description:
          '`claimed` means the name is unverified. `lease` means the key was deleted when its lease expired.',
      },
      reason: text('Reason for the change, if the client provided one.'),
      token: text('Name of the token that the user authenticated with, if any.'),
    },
    ['time', 'kind'],
  ),
  Changes: object(
    {
      changes: list(
        object(
          {
            type: { enum: ['put', 'delete'] },
            key: text('The key, base64-encoded if keyEncoding is present.'),
            keyEncoding: BASE64,
            modRevision: integer('Revision of the change.'),
            author: AUTHOR,
          },
          ['type', 'key', 'modRevision', 'author'],
        ),
      ),
      next: text('Cursor for the next page.'),
      revision: REVISION,
    },
    ['changes', 'revision'],
  ),
  Error: object(
    {
      error: text('Error message.'),
      code: text('Machine-readable error code.'),
      hint: text('Suggested fix.'),
      compactRevision: integer('For Compacted errors, the earliest revision that can be read.'),
      modRevision: {
        type: ['integer', 'null'],
        description: 'For ConditionFailed errors, the current revision of the key, or null if the key does not exist.',
      },
      revision: REVISION,
    },
    ['error', 'code', 'hint'],
  ),
  Pair: object(
    {
      key: text('The key, base64-encoded if keyEncoding is present.'),
      keyEncoding: BASE64,
      value: text('The value, base64-encoded if valueEncoding is present.'),
      valueEncoding: BASE64,
      createRevision: integer('Revision that created the key.'),
      modRevision: integer('Revision of the last write. Also used as the ETag.'),
      version: integer('Number of writes since the key was created.'),
      lease: LEASE,
      author: AUTHOR,
    },
    ['key', 'createRevision', 'modRevision', 'version'],
  ),
  List: object(
    {
      kvs: list(ref('Pair')),
      count: integer('Total number of matching keys, excluding those on earlier pages.'),
      more: { type: 'boolean', description: 'Whether more entries are available beyond the limit.' },
      next: text('Cursor for the next page.'),
      revision: REVISION,
    },
    ['count', 'revision'],
  ),
  Child: object(
    {
      name: text('Name relative to the prefix. Group names end with the delimiter.'),
      nameEncoding: BASE64,
      key: text('The full key. Omitted for groups.'),
      keyEncoding: BASE64,
      prefix: text('Prefix shared by the keys in the group. Groups only.'),
      prefixEncoding: BASE64,
      path: text('URL path for requesting this entry.'),
      modRevision: integer('Revision of the last write. Omitted for groups.'),
      keys: integer('Number of keys in the group. Groups only.'),
    },
    ['name', 'path'],
  ),
  Children: object(
    {
      children: list(ref('Child')),
      more: { type: 'boolean' },
      next: text('Cursor for the next page.'),
      revision: REVISION,
    },
    ['children', 'more', 'revision'],
  ),
  Put: object(
    {
      key: text('The key, base64-encoded if keyEncoding is present.'),
      keyEncoding: BASE64,
      revision: integer('Revision of this change. Also used as the new ETag.'),
      lease: LEASE,
      ttl: integer('Granted TTL in seconds.'),
      prev: { anyOf: [ref('Pair'), { type: 'null' }] },
    },
    ['key', 'revision'],
  ),
  Deleted: object(
    {
      deleted: integer('Number of deleted keys.'),
      revision: REVISION,
      prev: { anyOf: [ref('Pair'), { type: 'null' }] },
    },
    ['deleted', 'revision'],
  ),
  WatchMessage: object(
    {
      type: { type: 'string', enum: ['watching', 'events', 'progress', 'keep-alive', 'compacted', 'failed'] },
      revision: integer('All changes up to this revision have been sent. To resume, set ?rev to this value plus 1.'),
      author: AUTHOR,
      from: integer('In `watching` messages, the revision the watch starts from.'),
      events: list({
        allOf: [ref('Pair'), object({ type: { enum: ['put', 'delete'] }, prev: ref('Pair') }, ['type'])],
      }),
      compactRevision: integer('In `compacted` messages, the earliest revision a watch can resume from.'),
      error: text('Error message.'),
      code: text('Machine-readable error code.'),
      hint: text('Suggested fix.'),
    },
    ['type'],
  ),
};

const HEADERS: Json = {
  ETag: { description: 'The modRevision of the key, in quotes.', schema: { type: 'string' } },
  'X-Roster-Revision': { description: 'The store revision.', schema: { type: 'integer' } },
};

const ERROR_RESPONSE = { description: 'Error details and a suggested fix.', content: json(ref('Error')) };

/** `{key}` may contain slashes, which OpenAPI cannot express. */
const KEY = {
  name: 'key',
  in: 'path',
  required: true,
  schema: { type: 'string' },
  description: 'The percent-encoded key. Slashes do not need to be encoded: /kv//app refers to the key /app.',
};

const header = (name: string, description: string): Json => ({
  name,
  in: 'header',
  description,
  schema: { type: 'string' },
});
const IF_MATCH = header('If-Match', 'Succeeds only if the key has this ETag. Use * to require that the key exists.');
const IF_NONE_MATCH = header(
  'If-None-Match',
  'Succeeds only if the key does not have this ETag. Use * to require that the key does not exist.',
);

const ATTRIBUTION_HEADERS = [
  header('X-Roster-Author', 'Author name to record for unauthenticated requests, in percent-encoded UTF-8.'),
  header('X-Roster-Reason', 'One-line reason for the change, in percent-encoded UTF-8.'),
];

function describeParameters(uses: readonly RequestKind[]): Json[] {
  return PARAMETERS.filter((each) => each.uses.some((use) => uses.includes(use))).map((each) => ({
    name: each.name,
    in: 'query',
    description: each.text,
    required: false,
    ...(each.kind === 'flag' ? { allowEmptyValue: true } : {}),
    schema: toParameterSchema(each),
  }));
}

function toParameterSchema({ kind }: QueryParameter): Json {
  if (kind === 'flag') return { type: 'boolean' };
  if (kind === 'number') return { type: 'integer', minimum: 1 };
  return kind === 'text' ? { type: 'string', minLength: 1 } : { type: 'string', enum: kind };
}

function describeKeyPath(): Json {
  const value = { schema: { type: 'string', contentMediaType: 'application/octet-stream' } };
  return {
    parameters: [KEY],
    get: {
      operationId: 'get',
      summary: 'Reads a key. Use query parameters to list keys, list children, or watch for changes.',
      parameters: [
        ...describeParameters(['read', 'list', 'children', 'history', 'watch']),
        IF_MATCH,
        IF_NONE_MATCH,
        header('Last-Event-ID', 'Resumes a watch after this revision.'),
      ],
      responses: {
        200: {
          description: 'The raw value, or the requested list or watch.',
          headers: HEADERS,
          content: {
            'text/plain': value,
            'application/octet-stream': value,
            ...json({ anyOf: [ref('Pair'), ref('List'), ref('Children'), ref('Changes')] }),
            'application/x-ndjson': { schema: ref('WatchMessage') },
            'text/event-stream': { schema: ref('WatchMessage') },
          },
        },
        304: { description: 'The key has not been modified.', headers: HEADERS },
        default: ERROR_RESPONSE,
      },
    },
    head: {
      operationId: 'head',
      summary: 'Returns the same headers as GET, without the value.',
      parameters: describeParameters(['read']),
      responses: {
        200: { description: 'The key exists.', headers: HEADERS },
        default: { description: 'An error. Status codes are the same as for GET.' },
      },
    },
    put: {
      operationId: 'put',
      summary: 'Stores the raw request body as the value of the key.',
      parameters: [...describeParameters(['put']), IF_MATCH, IF_NONE_MATCH, ...ATTRIBUTION_HEADERS],
      requestBody: { content: { '*/*': value } },
      responses: {
        200: { description: 'The value was stored.', headers: HEADERS, content: json(ref('Put')) },
        default: ERROR_RESPONSE,
      },
    },
    delete: {
      operationId: 'delete',
      summary: 'Deletes a key. With ?prefix, deletes all keys under the prefix.',
      parameters: [...describeParameters(['delete', 'delete-prefix']), IF_MATCH, IF_NONE_MATCH, ...ATTRIBUTION_HEADERS],
      responses: { 200: { description: 'Success.', content: json(ref('Deleted')) }, default: ERROR_RESPONSE },
    },
  };
}

/** Operations on all keys, which have no key in the path. */
function describeRootPath(): Json {
  return {
    get: {
      operationId: 'getAll',
      summary: 'Lists, counts, or watches all keys, or lists the top-level children.',
      parameters: describeParameters(['list', 'children', 'history', 'watch']),
      responses: {
        200: {
          description: 'The requested list or watch.',
          content: json({ anyOf: [ref('List'), ref('Children'), ref('Changes')] }),
        },
        default: ERROR_RESPONSE,
      },
    },
    delete: {
      operationId: 'deleteAll',
      summary: 'Deletes every key. Requires ?prefix&all.',
      parameters: [...describeParameters(['delete-prefix']), ...ATTRIBUTION_HEADERS],
      responses: { 200: { description: 'Success.', content: json(ref('Deleted')) }, default: ERROR_RESPONSE },
    },
  };
}

const PROBES: readonly (readonly [path: string, summary: string, type: string])[] = [
  ['/health', 'Checks that this member has a leader, has no active alarms, and can serve reads.', 'application/json'],
  ['/livez', 'Liveness probe. Checks that this member is alive.', 'text/plain'],
  ['/readyz', 'Readiness probe. Checks that this member can serve requests.', 'text/plain'],
];

function describeProbePath(summary: string, type: string): Json {
  const body = { content: { [type]: { schema: type === 'text/plain' ? { type: 'string' } : { type: 'object' } } } };
  return {
    get: {
      summary,
      security: [{}],
      responses: {
        200: { description: 'The check passed.', ...body },
        503: { description: 'The check failed. The response body contains the reason.' },
      },
    },
  };
}

function describeGatewayPath(rpc: string): Json {
  return {
    post: {
      summary: `Calls the ${rpc.slice(1)} RPC with a JSON request. See docs/http.md.`,
      tags: ['gateway'],
      requestBody: { content: json({ type: 'object' }) },
      responses: { 200: { description: 'The response, or a stream of responses.', content: json({ type: 'object' }) } },
    },
  };
}

function describeGatewayPaths(): Json {
  return Object.fromEntries(
    Object.values(rpcs).flatMap(({ path, http }) => http.map((at) => [at, describeGatewayPath(path)])),
  );
}

export interface OpenApiOptions {
  /** Whether the JSON gateway is enabled. */
  readonly gateway: boolean;
  /** Paths that other features have added to the client port. */
  readonly extraPaths?: Readonly<Json>;
}

export function buildOpenApiDocument({ gateway, extraPaths = {} }: OpenApiOptions): Json {
  return {
    openapi: '3.1.0',
    info: {
      title: 'Roster',
      version: ROSTER_VERSION,
      description: 'Read, write, and watch keys over HTTP. See docs/http.md for examples.',
      license: { name: 'Apache-2.0', identifier: 'Apache-2.0' },
    },
    servers: [{ url: '/' }],
    security: [{}, { basic: [] }, { bearer: [] }, { certificate: [] }],
    tags: [
      { name: 'gateway', description: 'JSON gateway for the etcd gRPC API.' },
      { name: 'console', description: 'Additional endpoints used by the web console.' },
    ],
    paths: {
      '/kv/{key}': describeKeyPath(),
      '/kv/': describeRootPath(),
      ...Object.fromEntries(PROBES.map(([path, summary, type]) => [path, describeProbePath(summary, type)])),
      ...(gateway ? describeGatewayPaths() : {}),
      ...extraPaths,
    },
    components: {
      schemas: SCHEMAS,
      securitySchemes: {
        basic: { type: 'http', scheme: 'basic' },
        bearer: { type: 'http', scheme: 'bearer', description: `A token from ${rpcs.authenticate.http[0]}, or a JWT.` },
        certificate: {
          type: 'mutualTLS',
          description: 'The common name in the client certificate is used as the username.',
        },
      },
    },
  };
}
