/** OpenAPI definitions of the `/config/` paths, served in `/openapi.json`. */

type Json = Readonly<Record<string, unknown>>;

const pathParameter = (name: string, description: string): Json => ({
  name,
  in: 'path',
  required: true,
  schema: { type: 'string' },
  description,
});
const queryParameter = (name: string, schema: Json, description: string): Json => ({
  name,
  in: 'query',
  schema,
  description,
});

const APP_PARAMETER = pathParameter('app', 'Application name.');
const IF_NONE_MATCH_PARAMETER: Json = {
  name: 'If-None-Match',
  in: 'header',
  schema: { type: 'string' },
  description: 'The ETag from a previous response.',
};
const PARAMETERS = [
  IF_NONE_MATCH_PARAMETER,
  queryParameter('wait', { type: 'integer', maximum: 300 }, 'Seconds to wait for a change. Use with If-None-Match.'),
  queryParameter(
    'resolvePlaceholders',
    { type: 'boolean' },
    'Set to false to return values with placeholders unresolved.',
  ),
  queryParameter('typed', { type: 'boolean' }, 'Return JSON or YAML values with the types of their schema.'),
];

const operation = (summary: string, types: readonly string[]): Json => ({
  summary,
  tags: ['config'],
  parameters: PARAMETERS,
  responses: {
    200: {
      description: 'The configuration.',
      content: Object.fromEntries(types.map((type) => [type, { schema: {} }])),
    },
    304: { description: 'The configuration has not changed.' },
    default: { description: 'Error details.', content: { 'application/json': { schema: { type: 'object' } } } },
  },
});

export const CONFIG_PATHS: Json = {
  '/config/{app}-{profile}.{format}': {
    parameters: [
      APP_PARAMETER,
      pathParameter('profile', 'Comma-separated list of profiles, or `default`. Later profiles take precedence.'),
      pathParameter('format', 'Output format: `json`, `yaml`, or `properties`.'),
    ],
    get: operation('Returns the merged configuration for an application.', ['application/json', 'text/plain']),
  },
  '/config/{app}/{profiles}': {
    parameters: [APP_PARAMETER, pathParameter('profiles', 'Comma-separated list of profiles.')],
    get: operation('Returns all property sources in Spring Cloud Config Server format.', ['application/json']),
  },
};
