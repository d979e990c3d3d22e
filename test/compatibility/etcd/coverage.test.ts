import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { resolvePlan } from '../../../core/wire/plan.ts';
import type { MessageType } from '../../../core/wire/schema.ts';
import type { Method } from '../../../lib/grpc/call/service.ts';
import { METHODS } from '../../server/api/security/member.ts';
import { startEtcd, waitUntilReconfigurable } from '../../support/etcd.ts';
import { findPeer } from '../../support/peers.ts';
import { startRoster } from '../../support/roster.ts';
import { CASES, type Case, type ServerIdentity } from './coverage-cases.ts';
import { COVERAGE_DIFFERENCES, RPCS_MISSING_IN_3_4 } from './coverage-differences.ts';
import { type CallResult, hasJsonPath, type Json, type Protocol, RpcClient } from './rpc-client.ts';

/**
 * Exercises every RPC, request field and enum value over gRPC and JSON, against Debian's etcd and Roster. The coverage
 * table is derived from the schema. Every cell must be covered, and responses must be equal or differ for a listed
 * reason. RPCs that etcd 3.4 lacks run only against Roster.
 */
const etcd = findPeer('etcd-oldest');
const PROTOCOLS: readonly Protocol[] = ['gRPC', 'JSON'];

/** Request types that are nested in other requests. Their fields are covered under their own RPC. */
const STANDALONE_REQUESTS = new Set(
  ['RangeRequest', 'PutRequest', 'DeleteRangeRequest', 'TxnRequest'].map((n) => `etcdserverpb.${n}`),
);

/** Lists the cells for a request type: its fields, nested fields and enum values. */
function listCells(type: MessageType<object>, path = '', ancestors: readonly string[] = []): string[] {
  return resolvePlan(type).fields.flatMap((field) => {
    const fieldPath = `${path}${field.name}`;
    if (field.kind === 'enum') {
      const names = Object.keys(field.enumType!.values);
      // Zero is the default, so it is visible only in a repeated field.
      return names
        .filter((name) => field.repeated || field.enumType!.values[name] !== 0)
        .map((name) => `${fieldPath}=${name}`);
    }
    if (field.kind !== 'message') return [fieldPath];
    const part = field.type!();
    if (STANDALONE_REQUESTS.has(part.name) || ancestors.includes(part.name)) return [fieldPath];
    const inner = listCells(part, `${fieldPath}.`, [...ancestors, part.name]);
    return inner.length === 0 ? [fieldPath] : inner;
  });
}

/** Lists the cells that `request` covers. */
function listCoveredCells(type: MessageType<object>, request: object, path = ''): string[] {
  return resolvePlan(type).fields.flatMap((field) => {
    const value = (request as Json)[field.name];
    const fieldPath = `${path}${field.name}`;
    return [field.repeated ? ((value as unknown[] | undefined) ?? []) : value].flat().flatMap((item): string[] => {
      if (item === undefined) return [];
      if (field.kind === 'enum') {
        const { values } = field.enumType!;
        return Object.keys(values)
          .filter((name) => values[name] === item)
          .map((name) => `${fieldPath}=${name}`);
      }
      if (field.kind === 'message')
        return [fieldPath, ...listCoveredCells(field.type!(), item as object, `${fieldPath}.`)];
      return [fieldPath];
    });
  });
}

const NO_FIELDS = '(no fields)';

function buildCoverageTable(): Map<string, Set<string>> {
  const table = new Map<string, Set<string>>();
  for (const method of METHODS.values()) {
    const cells = listCells(method.request);
    table.set(method.path, new Set(cells.length === 0 ? [NO_FIELDS] : cells));
  }
  return table;
}

const PLACEHOLDER_SERVER: ServerIdentity = { selfId: 1n, learnerId: 2n, peerUrl: 'http://a:1' };

describe('the coverage table', () => {
  it('has a request for every cell', () => {
    const empty: string[] = [];
    for (const [path, cells] of buildCoverageTable()) {
      const method = METHODS.get(path)!;
      const cases = CASES.filter(({ rpc }) => rpc === path);
      const requests = cases.flatMap((testCase) => testCase.requests(PLACEHOLDER_SERVER));
      const filled = new Set(requests.flatMap((request) => listCoveredCells(method.request, request)));
      if (requests.length > 0) filled.add(NO_FIELDS);
      for (const cell of cells) if (!filled.has(cell)) empty.push(`${path} ${cell}`);
    }
    expect(empty).toEqual([]);
  });

  it('has no request for an unknown RPC', () => {
    expect(CASES.filter(({ rpc }) => !METHODS.has(rpc))).toEqual([]);
  });
});

class Server {
  readonly identity: ServerIdentity;
  readonly client: RpcClient;
  readonly endpoint: string;
  readonly #names: [string, string][];

  private constructor(endpoint: string, client: RpcClient, identity: ServerIdentity, names: [string, string][]) {
    this.endpoint = endpoint;
    this.client = client;
    this.identity = identity;
    this.#names = names;
  }

  static async connect(endpoint: string): Promise<Server> {
    const client = new RpcClient(endpoint);
    const { messages } = await client.call('gRPC', METHODS.get('/etcdserverpb.Cluster/MemberList')!, [{}], 1);
    const [list] = messages as [{ header: { cluster_id: string }; members: { ID: string; peerURLs: string[] }[] }];
    const { ID, peerURLs } = list.members[0]!;
    const names: [string, string][] = [
      [ID, 'SELF'],
      [list.header.cluster_id, 'CLUSTER'],
      [endpoint, 'HERE'],
      [peerURLs[0]!, 'PEER'],
    ];
    return new Server(endpoint, client, { selfId: BigInt(ID), learnerId: 2n, peerUrl: peerURLs[0]! }, names);
  }

  async run(protocol: Protocol, method: Method, testCase: Case): Promise<CallResult> {
    const seen = await this.client.call(protocol, method, testCase.requests(this.identity), testCase.count);
    const [first] = seen.messages as { member?: { ID: string }; token?: string }[];
    if (method.path.endsWith('MemberAdd') && first?.member !== undefined) this.#recordLearner(first.member.ID);
    return this.#normalize(seen);
  }

  #recordLearner(id: string): void {
    this.identity.learnerId = BigInt(id);
    this.#names.push([id, 'LEARNER']);
  }

  /** Masks the server's IDs and URLs, and sorts unordered lists. */
  #normalize(seen: CallResult): CallResult {
    let text = JSON.stringify(seen);
    for (const [name, placeholder] of this.#names) text = text.replaceAll(name, placeholder);
    return JSON.parse(text, (name, value: unknown) => {
      if (name === 'raft_term' || name === 'token') return 'SET';
      if (name === 'members' || name === 'leases') {
        return (value as object[]).map((item) => JSON.stringify(item)).sort();
      }
      return value;
    }) as CallResult;
  }
}

/** A lease's remaining TTL differs between the servers, so only check that it is positive. */
function normalizeTimeToLive(path: string, seen: CallResult): CallResult {
  if (!path.endsWith('LeaseTimeToLive')) return seen;
  const messages = seen.messages.map((message) => {
    const remainingTtl = Number(message.TTL ?? 0);
    // etcd returns the keys of a lease in random order.
    const keys = message.keys as unknown[] | undefined;
    return {
      ...message,
      ...(remainingTtl > 0 && { TTL: 'SOME' }),
      ...(keys && { keys: [...keys].sort((a, b) => (String(a) < String(b) ? -1 : 1)) }),
    };
  });
  return { ...seen, messages };
}

describe.skipIf(etcd === undefined)('compared with etcd', () => {
  let theirs: Server;
  let ours: Server;
  const stops: (() => Promise<void>)[] = [];
  // Each attempt needs fresh servers because the requests modify their state.
  beforeEach(async () => {
    const [etcdServer, rosterServer] = await Promise.all([startEtcd(etcd), startRoster()]);
    stops.push(
      () => etcdServer.stop(),
      () => rosterServer.stop(),
    );
    [theirs, ours] = await Promise.all([Server.connect(etcdServer.endpoint), Server.connect(rosterServer.endpoint)]);
  });
  afterEach(async () => {
    theirs?.client.close();
    ours?.client.close();
    for (const stop of stops.splice(0)) await stop();
  });

  const prepare = async () => {
    const callBoth = (path: string, request: object) =>
      Promise.all(
        [theirs, ours].map(async ({ client }) => {
          const { refusal } = await client.call('gRPC', METHODS.get(path)!, [request], 1);
          expect(refusal, path).toBeUndefined();
        }),
      );
    await callBoth('/etcdserverpb.Lease/LeaseGrant', { ID: 100n, TTL: 1000n });
    for (const key of ['a', 'b', 'c', 'd', 'e', 't0']) {
      await callBoth('/etcdserverpb.KV/Put', { key, value: new Uint8Array(Buffer.from(key)) });
    }
    await callBoth('/etcdserverpb.Auth/UserAdd', { name: 'root', password: 'root' });
    await callBoth('/etcdserverpb.Auth/RoleAdd', { name: 'root' });
    await callBoth('/etcdserverpb.Auth/UserGrantRole', { user: 'root', role: 'root' });
  };
  const login = async (server: Server) => {
    const path = '/etcdserverpb.Auth/Authenticate';
    const { messages } = await server.client.call('gRPC', METHODS.get(path)!, [{ name: 'root', password: 'root' }], 1);
    server.client.token = messages[0]!.token as string;
  };

  it('Roster returns the same response to every request, or differs for a listed reason', async () => {
    await prepare();
    const unexplained: unknown[] = [];
    const used = new Map<string, number>();
    const counts = { cells: 0, compared: 0, equal: 0, explained: 0, onlyRoster: 0, refusals: 0 };
    for (const cells of buildCoverageTable().values()) counts.cells += cells.size;
    for (const protocol of PROTOCOLS) {
      for (const testCase of CASES) {
        const method = METHODS.get(testCase.rpc)!;
        if (protocol === 'JSON' && !hasJsonPath(method)) continue;
        if (testCase.rpc.endsWith('AuthDisable')) await Promise.all([login(theirs), login(ours)]);
        const rosterResult = normalizeTimeToLive(testCase.rpc, await ours.run(protocol, method, testCase));
        if (testCase.rpc.endsWith('AuthDisable')) ours.client.token = '';
        if (rosterResult.refusal !== undefined) counts.refusals++;
        if (RPCS_MISSING_IN_3_4.has(testCase.rpc)) {
          expect(rosterResult.messages.length > 0 || rosterResult.refusal !== undefined, testCase.rpc).toBe(true);
          counts.onlyRoster++;
          continue;
        }
        if (testCase.rpc.startsWith('/etcdserverpb.Cluster/')) await waitUntilReconfigurable(theirs.endpoint);
        const etcdResult = normalizeTimeToLive(testCase.rpc, await theirs.run(protocol, method, testCase));
        if (testCase.rpc.endsWith('AuthDisable')) theirs.client.token = '';
        counts.compared++;
        if (JSON.stringify(sortKeys(rosterResult)) === JSON.stringify(sortKeys(etcdResult))) {
          counts.equal++;
          continue;
        }
        const found = {
          rpc: testCase.rpc,
          protocol,
          request: testCase.requests(PLACEHOLDER_SERVER),
          etcd: etcdResult,
          roster: rosterResult,
        };
        const reason = COVERAGE_DIFFERENCES.find((difference) => difference.explains(found));
        if (reason === undefined) unexplained.push(found);
        else {
          counts.explained++;
          used.set(reason.name, (used.get(reason.name) ?? 0) + 1);
        }
      }
    }
    const rpcs = buildCoverageTable().size;
    process.stdout.write(
      `coverage: ${rpcs} RPCs, ${JSON.stringify(counts)}, differences ${JSON.stringify([...used])}\n`,
    );
    expect(
      unexplained.map((found) => JSON.stringify(found, (_k, v: unknown) => (typeof v === 'bigint' ? `${v}` : v))),
    ).toEqual([]);
    const unused = COVERAGE_DIFFERENCES.filter(({ name }) => !used.has(name)).map(({ name }) => name);
    expect(unused, 'differences that explain nothing').toEqual([]);
  });
});

/** Sorts object keys recursively because JSON field order is insignificant. */
function sortKeys(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(sortKeys);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(
    Object.entries(value)
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([name, inner]) => [name, sortKeys(inner)]),
  );
}
