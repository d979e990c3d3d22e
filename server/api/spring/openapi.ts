/** The paths below `/config/` for `/openapi.json`. */

type Json = Readonly<Record<string, unknown>>;

const path = (name: string, description: string): Json => ({
  name,
  in: 'path',
  required: true,
  schema: { type: 'string' },
  description,
});
const query = (name: string, schema: Json, description: string): Json => ({ name, in: 'query', schema, description });

const APP = path('app', 'The application.');
const NONE_MATCH: Json = {
  name: 'If-None-Match',
  in: 'header',
  schema: { type: 'string' },
  description: 'The ETag of an earlier answer.',
};
const PARAMETERS = [
  NONE_MATCH,
  query('wait', { type: 'integer', maximum: 300 }, 'Seconds to wait for a change, with If-None-Match.'),
  query('resolvePlaceholders', { type: 'boolean' }, 'false: leaves the placeholders in the values as they are.'),
];

const operation = (summary: string, types: readonly string[]): Json => ({
  summary,
  tags: ['config'],
  parameters: PARAMETERS,
  responses: {
    200: { description: 'The values.', content: Object.fromEntries(types.map((type) => [type, { schema: {} }])) },
    304: { description: 'Nothing has changed.' },
    default: { description: 'What failed.', content: { 'application/json': { schema: { type: 'object' } } } },
  },
});

export const CONFIG_PATHS: Json = {
  '/config/{app}-{profile}.{format}': {
    parameters: [
      APP,
      path('profile', '`default`, or the profiles with commas between them. The last has priority.'),
      path('format', '`json`, `yaml` or `properties`.'),
    ],
    get: operation('The merged configuration of an application.', ['application/json', 'text/plain']),
  },
  '/config/{app}/{profiles}': {
    parameters: [APP, path('profiles', 'Profiles with commas between them.')],
    get: operation("All sources, as Spring Cloud Config's server sends them.", ['application/json']),
  },
};
