/** The requests that api.test.ts sends, in order. */
import { expect } from 'vitest';
import type { Differences, NormalizedResponse } from './responses.ts';

export interface Step {
  readonly method: string;
  readonly path: string;
  readonly body?: string | object | undefined;
  /** Response fields to exclude from the comparison, each with a reason. */
  readonly ignoredFields?: Differences;
  /** The agent's expected response when it differs from Consul's, and the reason. */
  readonly expectedDifference?: Partial<NormalizedResponse> & { readonly why: string };
}

const get = (path: string, without: Differences = {}): Step => ({ method: 'GET', path, ignoredFields: without });
const put = (path: string, body?: string | object): Step => ({ method: 'PUT', path, body });
const register = (fields: object): Step => put('agent/service/register', fields);
const withDifference = (step: Step, why: string, expected: Partial<NormalizedResponse>): Step => ({
  ...step,
  expectedDifference: { ...expected, why },
});
/** The status matches Consul's, but the error message differs. */
const withDifferentMessage = (step: Step, text: string): Step =>
  withDifference(step, 'names the mistake in its own words', { body: expect.stringContaining(text) });
const matchNewerConsul = (step: Step, expected: Partial<NormalizedResponse>): Step =>
  withDifference(step, 'as newer releases of Consul', expected);

const MEMBER_DIFFERENCES: Differences = {
  Addr: 'the address that others can reach',
  Port: 'a fixed one: nobody connects to it',
  Tags: 'an agent is no server',
};
const SELF_DIFFERENCES: Differences = {
  ...MEMBER_DIFFERENCES,
  NodeID: 'random in Consul',
  Server: 'an agent is no server',
  Version: 'the release whose API this is',
  PrimaryDatacenter: 'newer releases have it',
  DebugConfig: 'settings of Consul',
  Stats: 'numbers of Consul',
  Coord: 'no network coordinates',
  Meta: "Consul's own network segment",
};
const expectNotFound = (step: Step, resource: string): Step =>
  matchNewerConsul(step, { status: 404, body: expect.stringContaining(`Unknown ${resource}`) });
const ID = 'h1:web1:80';
const CHECK_ID = `service:${ID}`;

export const STEPS: readonly Step[] = [
  // Agent identity.
  withDifference(get('status/leader'), 'a fixed port: nobody connects to it', { body: '127.0.0.1:8300' }),
  withDifference(get('status/peers'), 'a fixed port: nobody connects to it', { body: ['127.0.0.1:8300'] }),
  get('agent/self', SELF_DIFFERENCES),
  get('agent/members', MEMBER_DIFFERENCES),

  // Invalid registrations.
  withDifferentMessage(register({}), 'name: Missing service name'),
  withDifferentMessage(register({ Name: 'a', Prot: 1 }), '"prot"'),
  withDifferentMessage(register({ Name: 'a', Port: 'x' }), 'port: '),
  withDifferentMessage(register({ Name: 'a', Tags: 'x' }), 'tags: '),
  withDifferentMessage(put('agent/service/register', '{'), 'not valid JSON'),
  withDifferentMessage(put('agent/service/register', ''), 'no body'),
  withDifferentMessage(put('agent/service/register', '[]'), 'expected an object'),
  withDifferentMessage(register({ Name: 'a', Check: { Name: 'x' } }), 'expected exactly one of'),
  withDifferentMessage(register({ Name: 'a', Check: { TTL: 'x' } }), 'ttl: invalid duration'),
  withDifferentMessage(
    register({ Name: 'a', Check: { TTL: '1m', Status: 'good' } }),
    "'passing', 'warning' or 'critical'",
  ),
  withDifferentMessage(register({ Name: 'a', Kind: 'connect-proxy' }), 'does not provide a service mesh'),
  withDifference(register({ Name: 'a', Port: 70_000 }), 'no program could connect', {
    status: 400,
    body: expect.stringContaining('an integer from 0 to 65535'),
  }),
  withDifference(
    register({ Name: 'c', Check: { Args: ['true'], Interval: '1s' } }),
    'the caller may not do this; nothing is broken',
    { status: 403, body: expect.stringContaining('--api-commands') },
  ),
  expectNotFound(put('agent/service/deregister/a'), 'service ID "a"'),

  // Fields that newer clients send.
  ...[
    { SocketPath: '' },
    { Partition: 'default' },
    { Locality: null },
    { Check: { TTL: '1m', ExposedPort: 0 } },
    { Check: { TTL: '1m', FailuresBeforeWarning: 1 } },
  ].map((fields) => matchNewerConsul(register({ Name: 'newer', ...fields }), { status: 200, body: '' })),
  matchNewerConsul(register({ Name: 'newer', Port: 9, Check: { TTL: '1m', H2PING: '' } }), { status: 200, body: '' }),
  put('agent/service/deregister/newer'),

  // A single service and its check. Field names are case-insensitive.
  register({
    id: ID,
    name: 'web',
    port: 80,
    Address: '10.0.0.7',
    enable_tag_override: true,
    weights: { passing: 5, warning: 2 },
  }),
  get(`agent/service/${ID}`, { ContentHash: 'another function of other fields' }),
  get('agent/services'),
  register({ ID, Name: 'web', Port: 80, Address: '10.0.0.7', Check: { TTL: '10m', Status: 'passing' } }),
  get('agent/checks'),
  get(`agent/health/service/id/${ID}`),
  get('agent/health/service/name/web'),
  put(`agent/check/warn/${CHECK_ID}?note=hm`),
  get(`agent/health/service/id/${ID}`),
  get('agent/checks?filter=Output+==+hm'),
  put(`agent/check/update/${CHECK_ID}`, { Status: 'x' }),
  put(`agent/check/update/${CHECK_ID}`, { Status: 'critical', Output: 'o' }),
  get(`agent/health/service/id/${ID}?format=text`),
  put(`agent/check/pass/${CHECK_ID}`),
  get(`agent/check/pass/${CHECK_ID}`),
  withDifferentMessage(put(`agent/check/update/${CHECK_ID}`, '{'), 'not valid JSON'),

  // Unknown services and checks.
  ...[
    get('agent/service/none'),
    get('agent/health/service/id/none'),
    put('agent/service/deregister/none'),
    put('agent/service/maintenance/none?enable=true'),
  ].map((step) => expectNotFound(step, 'service ID "none"')),
  ...['pass', 'deregister'].map((action) => expectNotFound(put(`agent/check/${action}/none`), 'check ID "none"')),

  // Additional service checks and node checks.
  put('agent/check/register', {}),
  withDifferentMessage(put('agent/check/register', { Name: 'x' }), 'expected exactly one of'),
  withDifference(put('agent/check/register', { Name: 'x', ServiceID: 'none', TTL: '1m' }), 'a mistake of the caller', {
    status: 400,
  }),
  put('agent/check/register', { ID: 'port', Name: 'Port of the host', TCP: '127.0.0.1:1', Interval: '1h' }),
  get('health/state/critical'),
  put('agent/check/deregister/port'),
  get('health/service/web?passing'),

  // Invalid maintenance and catalog requests.
  put(`agent/service/maintenance/${ID}`),
  put(`agent/service/maintenance/${ID}?enable=x`),
  put('agent/maintenance'),
  put('catalog/register', { Address: '10.0.0.50' }),
  put('catalog/register', { Node: 'ext1' }),
  put('catalog/register', { Node: 'ext1', Address: '10.0.0.50', Datacenter: 'dc2' }),
  put('catalog/deregister', {}),
  put('catalog/deregister', { Node: 'h1', ServiceID: 'none' }),

  // Invalid and uncommon reads.
  ...[
    'agent/maintenance',
    'catalog/register',
    'catalog/service/',
    'health/state/unknown',
    'query',
    'acl/tokens',
    'health/connect/web',
    'catalog/connect/web',
    'catalog/datacenters?dc=dc2',
    ...['passing=false', 'passing=x', 'filter=Foo+==+1'].map((query) => `health/service/web?${query}`),
    ...['dc=dc2', 'index=x', 'wait=2', 'stale&consistent', 'cached&consistent'].map(
      (query) => `catalog/service/web?${query}`,
    ),
    'catalog/service/web?filter=blue+not+in+ServiceTags',
    'catalog/node/h1?filter=Service+==+web',
    'agent/services?filter=Service+==+db',
    'agent/health/service/name/web?format=text',
  ].map((path) => get(path)),
];
