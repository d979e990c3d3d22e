/** Generates random requests. Names come from small pools so that requests collide both within and across nodes. */
import { crc32 } from '../../../core/util/crc32.ts';
import { Prng } from '../../../core/util/prng.ts';
import { ADDRESSES, DATACENTER, NODES, type NodeName } from './datacenter.ts';
import { type Fields, isObject, type Request } from './normalizing-client.ts';

export const NAMES = ['web', 'order_db', 'order-db', 'Billing'];
const IDS = ['web1', 'scope/member', 'h2:pay:80', 'A b%2F?', 'größe.1', 'web:blue'];
const TAGS = ['v1', 'Primary', 'urlprefix-/a b,c'];
const SERVICE_ADDRESSES = ['127.0.1.1', '127.0.1.2', '::1', 'localhost', ADDRESSES.h1];
const METADATA_SAMPLES = [{}, { apiVersion: 'V2', gRPC_port: '9' }, { weight: '0' }, { a: '', A: 'x' }];
export const EXTERNAL_NODES = { ext1: '127.0.2.1', ext2: '127.0.2.2' };
const STATUSES = ['passing', 'passing', 'passing', 'warning', 'critical'];
const KEYS = ['a', 'ab', 'a/', 'a/b', 'a/c/d', 'app,prod/ü x'];
const PREFIXES = ['a', 'a/', 'a/c', 'app'];
const TXN_VERBS = [
  'set',
  'set',
  'set',
  'cas',
  'lock',
  'unlock',
  'delete',
  'delete-cas',
  'delete-tree',
  'get',
  'get-tree',
  'check-index',
  'check-session',
  'check-not-exists',
];

/** Consul's current state. */
export interface State {
  readonly services: Readonly<Record<NodeName, readonly string[]>>;
  /** The TTL checks. */
  readonly checks: Readonly<Record<NodeName, readonly Fields[]>>;
  readonly sessions: readonly string[];
  /** The names of all services. */
  readonly registered: readonly string[];
  /** The old and new names of renamed services whose checks Consul still lists under the old name. */
  readonly renamedServices: readonly string[];
}

type Change = Omit<Request, 'node'>;

const put = (path: string, body?: unknown): Change => ({ method: 'PUT', path, body: JSON.stringify(body) });
const encodeId = (id: string): string => encodeURIComponent(id).replaceAll('%2F', '/');
const forAllNodes = (method: Request['method'], paths: readonly string[]): Request[] =>
  NODES.flatMap((node) => paths.map((path) => ({ node, method, path })));

/** Together, these reads cover the entire state. */
export const STATE_READS = forAllNodes('GET', [
  'agent/services',
  'agent/checks',
  'health/state/any',
  'session/list',
  'kv/?recurse',
  ...NAMES.map((name) => `health/service/${name}`),
]);

export function listReads({ services, sessions, registered, renamedServices }: State): Request[] {
  const names = [...NAMES, 'WEB', 'none'];
  const nodes = [...NODES, ...Object.keys(EXTERNAL_NODES), 'H1', 'none'];
  const queries = ['', '?tag=primary', '?tag=v1&tag=Primary', '?node-meta=Rack:h2'];
  const unlessRenamed = (name: string) => (renamedServices.includes(name.toLowerCase()) ? 'none' : name);
  const http = [
    ...['datacenters', 'nodes', 'services', 'nodes?node-meta=Rack:h1', 'services?node-meta=Rack:h2'].map(
      (path) => `catalog/${path}`,
    ),
    ...['passing', 'warning', 'critical'].map((status) => `health/state/${status}`),
    ...names.flatMap((name) => [
      ...queries.flatMap((query) => [`catalog/service/${name}${query}`, `health/service/${name}${query}`]),
      `health/service/${name}?passing`,
      `health/service/${name}?filter=Service.Meta.apiVersion==V2`,
      `health/checks/${unlessRenamed(name)}`,
      `agent/health/service/name/${name}`,
    ]),
    ...nodes.flatMap((node) => [`catalog/node/${node}`, `health/node/${node}`, `session/node/${node}`]),
    ...sessions.map((id) => `session/info/${id}`),
    ...KEYS.flatMap((key) => [`kv/${encodeId(key)}`, `kv/${encodeId(key)}?raw`]),
    ...PREFIXES.flatMap((prefix) => ['recurse', 'keys', 'keys&separator=/'].map((query) => `kv/${prefix}?${query}`)),
  ];
  const dnsNames = names.map((name) => (/[-_]/.test(name) && !registered.includes(name) ? 'none' : name));
  const dns = [
    ...dnsNames.flatMap((name) => [
      ...['A', 'AAAA'].map((type) => `${type} ${name}.service.consul`),
      `SRV ${unlessRenamed(name)}.service.consul`,
      `A ${name}.service.${DATACENTER}.consul`,
      `SRV primary.${unlessRenamed(name)}.service.consul`,
      `SRV _${unlessRenamed(name)}._v1.service.consul`,
      `SRV _${unlessRenamed(name)}._tcp.service.consul`,
    ]),
    ...nodes.flatMap((node) => [`A ${node}.node.consul`, `AAAA ${node}.node.${DATACENTER}.consul`]),
    'A consul.service.consul',
    `A 7f000101.addr.${DATACENTER}.consul`,
  ];
  const local = NODES.flatMap((node) =>
    services[node]
      .flatMap((id) => [`agent/service/${encodeId(id)}`, `agent/health/service/id/${encodeId(id)}`])
      .map((path): Request => ({ node, method: 'GET', path })),
  );
  return [...forAllNodes('GET', http), ...forAllNodes('DNS', dns), ...local];
}

export class RequestGenerator {
  readonly #random: Prng;
  /** The name of the top-level check in each definition file. */
  readonly #topLevelChecks = new Map<string, string | undefined>();
  /** The checks that sessions have been asked to depend on. */
  readonly #sessionChecks = new Set<string>();
  #fileWrites = 0;
  #serial = 0;

  constructor(seed: number) {
    this.#random = new Prng(seed);
  }

  next({ services, checks, sessions }: State): Request[] {
    const node = this.pick(NODES);
    const service = () => this.#pickExisting(services[node], 'none');
    const check = () =>
      this.#pickExisting(
        checks[node].map(({ CheckID }) => String(CheckID)),
        'none',
      );
    const session = () => this.#pickExisting(sessions, '<session 0>');
    const weighted: [weight: number, () => Change][] = [
      [14, () => this.#registerService(node)],
      [5, () => put(`agent/service/deregister/${encodeId(service())}`)],
      [4, () => this.#registerCheck(service())],
      [2, () => this.#putCheck({ ...this.#makeCheck(), Name: this.pick(['disk', 'Free memory']) })],
      [4, () => put(`agent/check/deregister/${encodeId(check())}`)],
      [14, () => this.#updateCheck(check())],
      [4, () => put(`agent/service/maintenance/${encodeId(service())}?${this.#pickMaintenanceQuery()}`)],
      [3, () => put(`agent/maintenance?${this.#pickMaintenanceQuery()}`)],
      [7, () => this.#changeExternalNode()],
      [4, () => this.#writeDefinitionFile(node)],
      [8, () => this.#createSession(check)],
      [4, () => put(`session/${this.pick(['renew', 'destroy'])}/${session()}`)],
      [15, () => this.#makeKvRequest(session())],
      [10, () => this.#makeTxn(session)],
      [2, () => ({ method: 'RESTART', path: '' })],
    ];
    const change = this.pick(weighted.flatMap(([weight, make]) => this.generateList(weight, () => make)))();
    const heartbeats = change.method === 'RESTART' ? checks[node].map(buildPreRestartHeartbeat) : [];
    const resumes = change.method === 'FILE' ? buildResumesBeforeRemoval(change, services[node]) : [];
    return [...heartbeats, ...resumes, change].map((step) => ({ node, ...step }));
  }

  pick<T>(items: readonly T[]): T {
    return items[this.#random.int(items.length)]!;
  }

  generateList<T>(count: number, make: (at: number) => T): T[] {
    return Array.from({ length: count }, (_, at) => make(at));
  }

  #pickOptional<T>(...items: T[]): T | undefined {
    return this.#random.int(2) === 0 ? undefined : this.pick(items);
  }

  #pickExisting(ids: readonly string[], missing: string): string {
    return ids.length === 0 || this.#random.int(15) === 0 ? missing : this.pick(ids);
  }

  #makeInstance(node: string, id: string) {
    // If several instances on a node share an address and port, Consul's DNS picks one at random.
    const port = 1_024 + (crc32(Buffer.from(id)) % 60_000);
    return {
      // Flap damping never delays the only instance with a given tag, so each instance gets a unique tag.
      Tags: [...TAGS.filter(() => this.#pickOptional(true)), `${node}-${this.#serial++}`],
      Address: this.#pickOptional(...SERVICE_ADDRESSES),
      Port: this.pick([port, port, id === IDS[0] ? undefined : port + 1]),
      Meta: this.#pickOptional<object>(...METADATA_SAMPLES),
      Weights: this.#pickOptional({ Passing: 5, Warning: 2 }, { Passing: 3, Warning: 0 }),
    };
  }

  #makeService(node: NodeName, ID: string | undefined) {
    const Name = this.pick(NAMES);
    const check = (index: number) => ({
      ...this.#makeCheck(),
      CheckID: this.#pickOptional(`${ID ?? Name}/Check${index}`),
    });
    const checks = this.pick([{}, { Check: check(0) }, { Checks: this.generateList(1 + this.#random.int(3), check) }]);
    return { ID, Name, ...this.#makeInstance(node, ID ?? Name), ...checks };
  }

  /** `Notes` records the initial status. */
  #makeCheck() {
    const Status = this.pick([...STATUSES, undefined]);
    return { Name: this.#pickOptional('Is alive'), Notes: Status, TTL: '10h', Status };
  }

  #registerService(node: NodeName): Change {
    const service = {
      ...this.#makeService(node, this.pick([...IDS, undefined])),
      EnableTagOverride: this.#pickOptional(false),
    };
    return put(`agent/service/register${this.#pickOptional('?replace-existing-checks=true') ?? ''}`, service);
  }

  #registerCheck(ServiceID: string): Change {
    // Consul revives the status of a check that a reload removed with its service, so a name lasts until the next one.
    const stem = /^(?:json|hcl)\/File/.test(ServiceID) ? `${ServiceID}+${this.#fileWrites}` : ServiceID;
    return this.#putCheck({
      ...this.#makeCheck(),
      ServiceID,
      Name: `More ${stem}`,
      ID: this.#pickOptional(`${stem}+1`),
    });
  }

  /** Consul briefly publishes the initial status of a replaced check, which would invalidate its sessions if critical. */
  #putCheck(check: Fields & { ID?: string | undefined; Name: string }): Change {
    const isUnsafe = this.#sessionChecks.has(check.ID ?? check.Name) && (check.Status ?? 'critical') === 'critical';
    return put('agent/check/register', isUnsafe ? { ...check, Notes: 'warning', Status: 'warning' } : check);
  }

  #updateCheck(id: string): Change {
    return this.pick([
      put(
        `agent/check/${this.pick(['pass', 'pass', 'warn', 'fail'])}/${encodeId(id)}${this.#pickOptional('?note=hm') ?? ''}`,
      ),
      put(`agent/check/update/${encodeId(id)}`, {
        Status: this.pick(STATUSES),
        Output: this.#pickOptional('two\nlines'),
      }),
    ]);
  }

  #pickMaintenanceQuery(): string {
    return this.pick(['enable=false', 'enable=false', `enable=true${this.#pickOptional('&reason=upgrade') ?? ''}`]);
  }

  #changeExternalNode(): Change {
    const [Node, Address] = this.pick(Object.entries(EXTERNAL_NODES));
    const ID = this.pick(IDS.slice(0, 3));
    const Service = { ID, Service: this.pick(NAMES), ...this.#makeInstance(Node, ID) };
    const Check = {
      CheckID: `${ID}/${this.#random.int(2)}`,
      Name: 'External',
      ServiceID: ID,
      Status: this.pick(STATUSES),
    };
    const register = (fields: object) =>
      put('catalog/register', { Node, Address, NodeMeta: { Rack: Node }, ...fields });
    return this.pick([
      register({ Service }),
      register({ Service, Check }),
      register({ Service, Checks: [Check] }),
      register({ Check }),
      put('catalog/deregister', { Node, ...this.pick([{}, { ServiceID: ID }, { CheckID: Check.CheckID }]) }),
    ]);
  }

  #writeDefinitionFile(node: NodeName): Change {
    this.#fileWrites++;
    const format = this.pick(['json', 'hcl']);
    const services = this.generateList(this.#random.int(3), (index) =>
      this.#makeService(node, `${format}/File${index}`),
    );
    // Consul revives the old status of a check that returns to a file, so a name is reused only by consecutive writes.
    const [file, stem] = [`${node} ${format}`, `Top-level ${services[0]?.ID ?? format} `];
    const previous = this.#topLevelChecks.get(file);
    const Name = previous?.startsWith(stem) ? previous : stem + this.#serial++;
    const check = this.#pickOptional({ ...this.#makeCheck(), Name, service_id: services[0]?.ID });
    this.#topLevelChecks.set(file, check?.Name);
    const config = toConfig({ ...(services.length === 1 ? { service: services[0] } : { services }), check }) as Fields;
    return {
      method: 'FILE',
      path: `services.${format}`,
      body: format === 'hcl' ? toHcl(config) : JSON.stringify(config),
    };
  }

  #createSession(pickCheck: () => string): Change {
    const picked: string[] = [];
    const check = () => {
      picked.push(pickCheck());
      return picked.at(-1);
    };
    const change = put('session/create', {
      Name: this.#pickOptional('leader'),
      Behavior: this.#pickOptional('release', 'delete'),
      TTL: this.#pickOptional('10h', '0s'),
      // A lock delay would make responses timing-dependent.
      LockDelay: '0s',
      ...this.pick([
        {},
        { Checks: this.pick([[], ['serfHealth'], [check()], ['serfHealth', check()]]) },
        { NodeChecks: this.pick([[], [check()], ['serfHealth', check()]]) },
        { ServiceChecks: [{ ID: check() }] },
      ]),
    });
    for (const id of picked) if (change.body?.includes(JSON.stringify(id))) this.#sessionChecks.add(id);
    return change;
  }

  #makeKvRequest(session: string): Change {
    const key = this.pick(KEYS);
    const path = `kv/${encodeId(key)}`;
    const cas = `cas=${this.#pickIndex(key)}`;
    if (this.#random.int(5) === 0) {
      return { method: 'DELETE', path: this.pick([path, `${path}?${cas}`, `kv/${this.pick(PREFIXES)}?recurse`]) };
    }
    const mode = this.pick(['', cas, `acquire=${session}`, `acquire=${session}`, `release=${session}`]);
    return put(`${path}?${mode}${this.#pickOptional('&flags=7', '&flags=3304740253564472344') ?? ''}`, this.#serial++);
  }

  /** Deletes come last so that no key is recreated. */
  #makeTxn(session: () => string): Change {
    const operations = this.generateList(1 + this.#random.int(3), () => ({ KV: this.#makeTxnOperation(session()) }));
    operations.sort((a, b) => Number(a.KV.Verb.startsWith('delete')) - Number(b.KV.Verb.startsWith('delete')));
    return put('txn', operations);
  }

  #makeTxnOperation(Session: string) {
    const Verb = this.pick(TXN_VERBS);
    const Key = this.pick(Verb.endsWith('-tree') ? PREFIXES : KEYS);
    return {
      Verb,
      Key,
      Session,
      Value: btoa(`\xff${this.#serial++}`),
      Flags: this.#pickOptional(7),
      Index: this.#pickIndex(Key),
    };
  }

  #pickIndex(key: string): string | number {
    return this.pick([0, 1, `<index ${key}>`, `<index ${key}>`]);
  }
}

/**
 * Consul restores a TTL check from its last heartbeat, or from its definition if the check belongs to a service defined
 * in a file.
 */
function buildPreRestartHeartbeat({ CheckID, Notes, Status, Output }: Fields): Change {
  const isInFile = /^(?:service:)?(?:json|hcl)\/[^+]+$/.test(String(CheckID));
  const result = isInFile ? { Status: Notes || 'critical' } : { Status, Output };
  return put(`agent/check/update/${encodeId(String(CheckID))}`, result);
}

/** In Roster, maintenance mode outlasts the removal of a service from its file. */
function buildResumesBeforeRemoval({ path, body = '' }: Change, ids: readonly string[]): Change[] {
  return ids
    .filter((id) => id.startsWith(`${path.split('.')[1]}/`) && !body.includes(`"${id}"`))
    .map((id) => put(`agent/service/maintenance/${encodeId(id)}?enable=false`));
}

/** Converts API field names to their configuration file equivalents. */
function toConfig(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(toConfig);
  if (!isObject(value)) return value;
  const fields = Object.entries(value).filter(([, field]) => field !== undefined);
  return Object.fromEntries(
    fields.map(([name, field]) => [
      name === 'CheckID' ? 'id' : name.toLowerCase(),
      name === 'Meta' ? field : toConfig(field),
    ]),
  );
}

function toHcl(fields: Fields): string {
  const format = (value: unknown): string => {
    if (Array.isArray(value)) return `[${value.map(format).join(', ')}]`;
    return isObject(value) ? `{\n${toHcl(value)}}` : JSON.stringify(value);
  };
  const isBlock = (value: unknown) => isObject(value) && !Array.isArray(value);
  return Object.entries(fields)
    .map(([name, value]) => `${name} ${isBlock(value) ? '' : '= '}${format(value)}\n`)
    .join('');
}
