/** Every known difference from Consul 1.7.3. */
import { isDeepStrictEqual } from 'node:util';
import { ADDRESSES, DATACENTER } from './datacenter.ts';
import { type Fields, isObject, type NormalizedResponse, type Request } from './normalizing-client.ts';
import { EXTERNAL_NODES } from './requests.ts';

/** A part of a response on which the two sides disagree. */
export interface Mismatch {
  readonly request: Request;
  readonly answers: { readonly consul: NormalizedResponse; readonly roster: NormalizedResponse };
  /** For example, `.body.0.Service.Port`. Empty for the whole response. */
  readonly path: string;
  /** The objects that contain the mismatched value. */
  readonly parents: { readonly consul: Fields; readonly roster: Fields };
  readonly consul: unknown;
  readonly roster: unknown;
}

interface Difference {
  /** The bold label of the matching entry under "Differences" in docs/reference/consul-compatibility.md. */
  readonly topic: string;
  readonly reason: string;
  /** Omitted if the generated requests never trigger the difference. */
  readonly explains?: (mismatch: Mismatch) => boolean;
}

const NODE_ADDRESSES: Fields = { ...ADDRESSES, ...EXTERNAL_NODES };

/** Matches a mismatch whose path matches `field`, in the response to a request whose `METHOD PATH` matches `route`. */
const matchField =
  (route: RegExp, field: RegExp, test: (mismatch: Mismatch) => boolean) =>
  (mismatch: Mismatch): boolean =>
    field.test(mismatch.path) && route.test(`${mismatch.request.method} ${mismatch.request.path}`) && test(mismatch);

const hasValues =
  (consul: unknown, roster: unknown) =>
  (mismatch: Mismatch): boolean =>
    isDeepStrictEqual([mismatch.consul, mismatch.roster], [consul, roster]);

/** Whether Go would decode the value to zero values only. */
const isEmpty = (value: unknown): boolean =>
  isObject(value) ? Object.values(value).every(isEmpty) : !value || value === '0s';

/** Finds the node of the instance that contains the mismatch. */
function findNode({ request, answers, path }: Mismatch): string {
  if (request.path.startsWith('agent/')) return request.node;
  const { body } = answers.consul;
  const { Node } = Array.isArray(body) ? body[Number(path.split('.')[2])] : body;
  return Node.Node ?? Node;
}

/** An instance's last tag ends with a serial number that increases with each registration. */
const parseSerial = ({ ServiceTags }: Fields): number => Number(/\d+$/.exec(String(ServiceTags))?.[0] ?? -1);

function isDeletedByRequest({ request, parents }: Mismatch): boolean {
  const key = String(parents.consul.Key);
  const operations: { KV: { Verb: string; Key: string } }[] = JSON.parse(request.body ?? '[]');
  return operations.some(({ KV: { Verb, Key } }) =>
    Verb === 'delete-tree' ? key.startsWith(Key) : Verb.startsWith('delete') && key === Key,
  );
}

const WHOLE_RESPONSE = /^$/;
const SERVICE_READS = /^GET (?:agent|catalog|health)/;

export const DIFFERENCES: readonly Difference[] = [
  {
    topic: 'Service addresses',
    reason: 'APISIX does not fall back to the address of the node',
    explains: matchField(
      SERVICE_READS,
      /\.(?:Service)?Address$/,
      (mismatch) => mismatch.consul === '' && mismatch.roster === NODE_ADDRESSES[findNode(mismatch)],
    ),
  },
  {
    topic: 'Tagged addresses',
    reason: 'Consul adds copies of the service address',
    explains: matchField(
      SERVICE_READS,
      /TaggedAddresses\.[lw]an_ipv[46]$/,
      ({ consul, roster }) => isObject(consul) && roster === undefined,
    ),
  },
  {
    topic: 'External nodes',
    reason: 'Traefik tells instances apart by node ID and service ID',
    explains: matchField(SERVICE_READS, /\.ID$/, hasValues('', '<uuid>')),
  },
  { topic: 'Failed hosts', reason: 'instances are attached to leases; no agent fails here' },
  { topic: 'Flapping instances', reason: 'each change can reload proxies; here, every instance has a tag of its own' },
  {
    topic: 'Check IDs',
    reason: 'Consul takes the check from the other service; here, check IDs contain the service ID',
  },
  { topic: 'Anonymous requests', reason: 'the cluster has no authentication here' },
  { topic: "A script check's output", reason: 'a command may print secrets; no script runs here' },
  {
    topic: 'Check output',
    reason: 'both defer output to save writes, Consul until a random later sync',
    explains: matchField(/^GET health/, /\.Output$/, ({ parents }) => parents.roster.Type === 'ttl'),
  },
  {
    topic: 'Check fields',
    reason: 'Consul copies them when the check is registered, and misses later changes to the service',
    explains: matchField(
      SERVICE_READS,
      /\.Service(?:Name|Tags)$/,
      ({ parents: { consul, roster } }) => 'CheckID' in consul && parseSerial(consul) < parseSerial(roster),
    ),
  },
  {
    topic: 'Check fields',
    reason: 'in Consul, the default name of a check keeps the former name of its service',
    explains: matchField(
      SERVICE_READS,
      /\.Name$/,
      ({ consul, roster, parents }) =>
        /^Service '.+' check$/.test(String(consul)) && roster === `Service '${parents.roster.ServiceName}' check`,
    ),
  },
  {
    topic: 'Check fields',
    reason: 'health/checks/NAME and SRV weights select by the stale name; here, they are skipped for such names',
  },
  {
    topic: 'Check fields',
    reason: 'Consul omits the type in agent/health, and for top-level checks in files',
    explains: matchField(
      SERVICE_READS,
      /\.Type$/,
      ({ request, consul, parents }) =>
        consul === '' &&
        (request.path.startsWith('agent/health') || String(parents.consul.CheckID).startsWith('Top-level')),
    ),
  },
  {
    topic: 'Restarts',
    reason: 'Consul can forget the status of a TTL check; see heartbeatBeforeRestart',
  },
  { topic: 'Maintenance', reason: 'a redeploy must not end it; see buildResumesBeforeRemoval' },
  { topic: 'Sessions', reason: 'only its own agent watches the checks of a session; here, none names another node' },
  { topic: 'Sessions', reason: 'registering a passing check again can invalidate them in Consul; see #putCheck' },
  { topic: 'Lock delays', reason: 'they are leases; here, sessions have no lock delay' },
  {
    topic: 'LockIndex',
    reason: 'Consul resets it when a key is written without `acquire`',
    explains: matchField(/^GET kv|^PUT txn/, /\.LockIndex$/, ({ consul, roster }) => Number(roster) > Number(consul)),
  },
  { topic: 'Transactions', reason: 'agents own the catalog; here, all operations are on keys' },
  { topic: 'CreateIndex', reason: 'the store changes a key once per revision; here, deletions come last' },
  {
    topic: 'CreateIndex',
    reason: 'creating and deleting a key in one transaction writes nothing, so the revision does not advance',
    explains: matchField(/^PUT txn/, /\.(?:Create|Modify)Index$/, isDeletedByRequest),
  },
  { topic: 'Double slashes', reason: 'a redirect turns the PUT of many clients into a GET; see kv-scripts.ts' },
  { topic: 'DNS names', reason: 'Roster equates order_db and order-db; here, each is resolved only while registered' },
  {
    topic: 'DNS records',
    reason: 'resolvers may cache them briefly',
    explains: matchField(/^DNS/, /\.ttl$/, hasValues(0, 1)),
  },
  {
    topic: 'SRV targets',
    reason: 'Roster names a target by its address; the addresses of the targets are compared',
    explains: matchField(/^DNS SRV/, /\.target$/, ({ roster }) => /^[0-9a-f]+\.addr\.consul$/.test(String(roster))),
  },
  {
    topic: 'SRV targets',
    reason: 'Consul resolves any address, even if nothing is registered there',
    explains: matchField(/^DNS A \w+\.addr\./, WHOLE_RESPONSE, ({ answers }) => answers.roster.status === 'NXDOMAIN'),
  },
  {
    topic: 'CNAME answers',
    reason: 'stub resolvers need the address, which Consul adds only with a recursor',
    explains: matchField(
      /^DNS A/,
      /^\.body\.A/,
      ({ consul, roster }) => consul === undefined && Object(roster).name === 'localhost',
    ),
  },
  {
    topic: 'CNAME answers',
    reason: 'a cached CNAME would hide the addresses of the other family',
    explains: matchField(/^DNS A/, /^\.body\.CNAME /, ({ answers }) =>
      isDeepStrictEqual(answers.roster, { status: 'NOERROR', body: {} }),
    ),
  },
  {
    topic: 'Empty fields',
    reason: 'Consul varies between null, empty and absent, depending on the endpoint',
    explains: matchField(
      SERVICE_READS,
      /\.(?:Service)?(?:Meta|Tags|TaggedAddresses|Proxy|Definition)$/,
      ({ consul, roster }) => isEmpty(consul) && isObject(roster) && Object.keys(roster).length === 0,
    ),
  },
  {
    topic: 'Consul internals',
    reason: 'there are no network segments',
    explains: matchField(SERVICE_READS, /Meta\.consul-network-segment$/, hasValues('', undefined)),
  },
  {
    topic: 'Consul internals',
    reason: 'there is no server RPC port, and no Serf or Raft protocol version',
    explains: matchField(/^GET catalog\/node/, /\.Services\.consul\.(?:Port|Meta)$/, () => true),
  },
  {
    topic: 'Errors',
    reason: 'a Consul client forwards requests to a server',
    explains: matchField(/^PUT/, /^\.body$/, ({ consul, roster }) => consul === `rpc error making call: ${roster}`),
  },
  {
    topic: 'Errors',
    reason: 'a check for an unknown service is a mistake of the caller',
    explains: matchField(/^PUT agent\/check\/register/, /^\.status$/, hasValues(500, 400)),
  },
  {
    topic: 'Newer Consul versions',
    reason: 'unknown IDs return 404',
    explains: matchField(
      /^PUT agent\/\w+\/\w+\/none\b/,
      WHOLE_RESPONSE,
      ({ answers }) => answers.roster.status === 404,
    ),
  },
  {
    topic: 'Newer Consul versions',
    reason: 'local services name their datacenter',
    explains: matchField(/^GET agent/, /\.Datacenter$/, hasValues(undefined, DATACENTER)),
  },
];
