/**
 * OpenAPI definitions of the console's own endpoints, served in `/openapi.json`. `/console/api` also exposes `/kv/...`
 * and `/v3/...`.
 */

type Json = Readonly<Record<string, unknown>>;

const content = (type: string, schema: Json): Json => ({ content: { [type]: { schema } } });
const json = (properties: Json): Json => content('application/json', { type: 'object', properties });
const text = (description: string): Json => ({ type: 'string', description });
const number = (description: string): Json => ({ type: 'number', description });
const nullableSchema = (type: string, description: string): Json => ({ type: [type, 'null'], description });
const objectList = (properties: Json): Json => ({ type: 'array', items: { type: 'object', properties } });

const TOKEN = {
  name: 'X-Roster-Token',
  in: 'header',
  required: true,
  schema: { type: 'string' },
  description: 'The token returned by /console/api/session. The session cookie is also required.',
};
const queryParameter = (name: string, description: string, schema: Json = { type: 'string' }): Json => ({
  name,
  in: 'query',
  description,
  schema,
});

const LAST_USED_SCHEMA = nullableSchema('integer', 'The last use, to within about an hour. Null if none is recorded.');
const MEMBER_SCHEMA = {
  type: 'object',
  properties: {
    id: text('Member ID in hexadecimal.'),
    name: text('Member name.'),
    address: text('Address that clients connect to.'),
    role: { enum: ['leader', 'follower', 'learner'] },
    reachable: { type: 'boolean' },
    silentSince: nullableSchema(
      'integer',
      'When the member became unreachable, in Unix milliseconds. Null if unknown.',
    ),
    behind: nullableSchema('integer', 'Number of log entries the member has not yet applied.'),
    bytes: nullableSchema('integer', 'Store size on this member, in bytes.'),
    diskMs: nullableSchema('number', '99th percentile disk sync latency over the last minute, in milliseconds.'),
    upSeconds: nullableSchema('integer', 'Uptime in seconds.'),
    release: text('Roster version the member is running. Empty if unknown.'),
    commit: text('Commit the member was built from.'),
  },
};
const SAMPLE_SCHEMA = {
  type: 'object',
  description: 'Load on the responding member over a five-second interval.',
  properties: {
    reads: number('Reads per second.'),
    writes: number('Writes per second.'),
    p50: nullableSchema('number', 'Median request latency in milliseconds.'),
    p99: nullableSchema('number', '99th percentile request latency in milliseconds.'),
    disk: nullableSchema('number', '99th percentile sync latency of the write-ahead log.'),
  },
};

const ERROR_RESPONSE = {
  description: 'Error details.',
  ...json({ error: text('Error message.'), code: text('Machine-readable error code.') }),
};

function operation(summary: string, response: Json, overrides: Json = {}): Json {
  const responses = { 200: { description: 'Success.', ...response }, default: ERROR_RESPONSE };
  return { summary, tags: ['console'], security: [{}], parameters: [TOKEN], ...overrides, responses };
}

function rangesSchema(description: string): Json {
  const range = { type: 'array', items: { type: ['string', 'null'] } };
  return {
    type: 'array',
    items: range,
    description: `${description} Each range is a pair of base64-encoded start and end keys. A null end key means no upper bound.`,
  };
}

const NEW_TOKEN = json({ token: text('New value for the X-Roster-Token header.') });

export const CONSOLE_PATHS: Json = {
  '/console/api/session': {
    get: operation(
      'Starts a session or returns the current one. Requests under /console/api require the session cookie and token.',
      json({
        token: text('Value for the X-Roster-Token header.'),
        auth: { type: 'boolean', description: 'Whether authentication is enabled.' },
        user: nullableSchema('string', 'The logged-in user.'),
        expired: { type: 'boolean', description: 'Whether the login has expired or been revoked.' },
        root: { type: 'boolean', description: 'Whether the user has full access.' },
        reads: rangesSchema('Key ranges the user can read.'),
        writes: rangesSchema('Key ranges the user can write.'),
        readOnly: nullableSchema(
          'string',
          'Why the console is read-only: `flag` (--console=read-only) or `remote` (remote client with authentication disabled).',
        ),
        name: text('Display name of the cluster, from the /_roster/name key.'),
        member: text('Name of the responding member.'),
        memberId: text('ID of the responding member, in hexadecimal.'),
        clusterId: text('Cluster ID in hexadecimal.'),
        version: text('Roster version.'),
      }),
      { parameters: [] },
    ),
  },
  '/console/api/answering': {
    get: operation(
      'Returns the number of reachable voting members. Does not require authentication.',
      json({ all: number('Number of voting members.'), answering: number('Number of reachable voting members.') }),
    ),
  },
  '/console/api/login': {
    post: operation('Logs in with a username and password.', NEW_TOKEN, {
      requestBody: json({ name: text('Username.'), password: text('Password.') }),
    }),
  },
  '/console/api/logout': { post: operation('Logs out the current user.', NEW_TOKEN) },
  '/console/api/cluster': {
    get: operation(
      'Returns the members, alarms, store size, and load over the last 15 minutes.',
      json({
        members: { type: 'array', items: MEMBER_SCHEMA },
        quorum: {
          type: 'object',
          properties: {
            accepts: { type: 'boolean', description: 'Whether this member can accept writes.' },
            voters: number('Number of voting members.'),
            answering: number('Number of reachable voting members.'),
            needed: number('Number of voting members required for quorum.'),
            since: nullableSchema('integer', 'When writes became unavailable, in Unix milliseconds.'),
          },
        },
        alarms: { type: 'array', items: { type: 'string' } },
        store: {
          type: 'object',
          properties: {
            keys: number('Number of keys.'),
            bytes: number('Store size in bytes.'),
            quota: number('Storage quota in bytes, or 0 if unlimited.'),
            firstRevision: number('Earliest revision that can be read.'),
          },
        },
        samples: { type: 'array', items: SAMPLE_SCHEMA },
        enrollment: {
          ...nullableSchema('object', 'Hosts that cannot enroll. Null without the root role.'),
          properties: {
            failures: objectList({
              reason: text('Why the hosts were last rejected.'),
              remedy: text('What to do. Empty if unknown.'),
              hosts: { type: 'array', items: text('Unverified host name.') },
            }),
            unchecked: { type: 'array', items: text('A reachable member that did not report its rejections.') },
          },
        },
      }),
    ),
  },
  '/console/api/credentials': {
    get: operation(
      'Returns one page of tokens and enrolled hosts. Requires the root role. Times are in Unix milliseconds.',
      json({
        tokens: objectList({
          name: text('Token name.'),
          kind: { enum: ['api', 'login', 'join'] },
          user: text('The user, or the pool of a join token.'),
          state: { enum: ['active', 'expired', 'revoked'] },
          created: number('When the token was created.'),
          expires: nullableSchema('integer', 'Null if the token never expires.'),
          lastUsed: LAST_USED_SCHEMA,
        }),
        hosts: objectList({
          name: text('Host name, which starts with the node name.'),
          pool: text('The user whose permissions the host has.'),
          token: nullableSchema('string', 'The join token that enrolled the host, if its record still exists.'),
          enrolled: number('When the host enrolled.'),
          lastUsed: LAST_USED_SCHEMA,
        }),
        next: text('Cursor for the next page. Empty on the last page.'),
      }),
      { parameters: [TOKEN, queryParameter('cursor', 'The `next` value of the previous page.')] },
    ),
  },
  '/console/api/search': {
    get: operation(
      'Searches keys and values. Streams one line per match, followed by a summary line.',
      content('application/x-ndjson', {
        type: 'object',
        properties: {
          key: text('The key in base64.'),
          before: text('The part of the value before the match.'),
          match: text('The matching text, if the match is in the value.'),
          after: text('The part of the value after the match.'),
          searched: number('Number of keys searched. Summary line only.'),
          more: { type: 'boolean', description: 'Whether there are more matches. Summary line only.' },
          error: text('Why the search stopped early. Summary line only.'),
        },
      }),
      {
        parameters: [
          TOKEN,
          {
            ...queryParameter('q', 'Words to find in the key or value, in any order. Use quotes to match a phrase.'),
            required: true,
          },
          queryParameter('in', 'Where to search. Defaults to `both`.', { enum: ['keys', 'values', 'both'] }),
          {
            ...queryParameter('regex', 'Treats `q` as a regular expression.', { type: 'boolean' }),
            allowEmptyValue: true,
          },
          queryParameter('prefix', 'Limits the search to keys under this base64-encoded prefix.'),
        ],
      },
    ),
  },
  '/console/api/live': {
    get: operation(
      'Opens a WebSocket for watches. Send {"token":"..."} first, then WatchRequest messages. Up to ten times ' +
        'per second, the server sends {"responses":[WatchResponse,...]}, and {"revision":N} if the store changed. ' +
        'Add "newest":N next to a create_request to limit each message to the latest N events for that watch. ' +
        'The "skipped" field counts the omitted events.',
      {},
      { parameters: [] },
    ),
  },
};
