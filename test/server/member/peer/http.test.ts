import { afterEach, describe, expect, it } from 'vitest';
import { RosterError, rosterError } from '../../../../core/errors.ts';
import { buildVersions } from '../../../../server/config/version.ts';
import { LANE_PATHS } from '../../../../server/member/peer/handshake.ts';
import { PEER_DEFAULTS } from '../../../../server/member/peer/limits.ts';
import { fetchHash, fetchMembers, fetchVersion } from '../../../../server/member/peer/peer-client.ts';
import { CLUSTER_ID, closeAll, startMember, startTcp } from './harness.ts';

afterEach(closeAll);

const LARGE_ID = 0xfedc_ba98_7654_3211n;
const members = [
  { ID: 5n, name: '', peerURLs: ['http://a:2380'], clientURLs: [], isLearner: true },
  {
    ID: LARGE_ID,
    name: 'the "id":77, {one}',
    peerURLs: ['http://b:2380', 'http://c:2380'],
    clientURLs: ['http://b:2379'],
    isLearner: false,
  },
];

/** Starts a server that sends this response to every request. */
async function startStubServer(body: string, head = 'HTTP/1.1 200 OK\r\nX-Etcd-Cluster-ID: 1f\r\n'): Promise<string> {
  const text = `${head}Content-Length: ${Buffer.byteLength(body)}\r\n\r\n${body}`;
  const { url } = await startTcp((socket) => socket.once('data', () => socket.end(text)));
  return url;
}

const tryFetchMembers = (urls: string[], timeoutMs = 10_000) =>
  fetchMembers(urls, { timeoutMs }).catch((error: Error) => error);

describe('the HTTP endpoints on a peer URL', () => {
  it('return version, members and health as etcd does', async () => {
    const member = await startMember(1n, { members: () => members });
    const version = await fetch(`${member.url}/version`);
    expect(await version.json()).toEqual(buildVersions('3.7.0', ''));
    const response = await fetch(`${member.url}/members`);
    expect(response.headers.get('X-Etcd-Cluster-ID')).toBe('c1a5');
    expect(response.headers.get('Content-Type')).toBe('application/json');
    expect(await response.text()).toBe(
      '[{"id":5,"peerURLs":["http://a:2380"],"isLearner":true},{"id":18364758544493064721,"peerURLs":["http://b:2380","http://c:2380"],"name":"the \\"id\\":77, {one}","clientURLs":["http://b:2379"]}]\n',
    );
    const health = await fetch(`${member.url}/health`);
    expect({ status: health.status, health: await health.json() }).toEqual({
      status: 200,
      health: { health: 'true', reason: '' },
    });
  });

  it('return the KV hash at a revision, or an error explaining why it is unavailable', async () => {
    const hashResult = { hash: 0xffff_ffff, revision: 7, compactRevision: -1, currentRevision: 9 };
    const member = await startMember(1n, {
      hashKv: (revision) => (revision === 7 ? Promise.resolve(hashResult) : Promise.reject(rosterError('Compacted'))),
    });
    const other = await startMember(2n);
    expect(await fetchHash([other.url, member.url], 7, { timeoutMs: 10_000 })).toEqual(hashResult);
    await expect(fetchHash([member.url], 3, { timeoutMs: 10_000 })).rejects.toThrow('has been compacted');
    await expect(fetchHash([other.url], 7, { timeoutMs: 10_000 })).rejects.toThrow('status 404');
    expect((await fetch(`${member.url}/members/hashkv?revision=x`)).status).toBe(404);
    const malformed = await startStubServer('{"hash":"1"}');
    await expect(fetchHash([malformed], 7, { timeoutMs: 10_000 })).rejects.toThrow('not a valid peer response');
  });

  it('report an unhealthy member, internal errors, and unknown paths and methods', async () => {
    const member = await startMember(1n, {
      health: () => Promise.resolve('RAFT NO LEADER'),
      members: () => {
        throw new Error('a bug');
      },
    });
    const health = await fetch(`${member.url}/health`);
    expect({ status: health.status, health: await health.json() }).toEqual({
      status: 503,
      health: { health: 'false', reason: 'RAFT NO LEADER' },
    });
    const fetchStatus = async (path: string, method = 'GET') =>
      (await fetch(`${member.url}${path}`, { method })).status;
    expect(await fetchStatus('/members')).toBe(500);
    expect(member.log).toContainEqual(expect.objectContaining({ msg: 'peer HTTP request failed' }));
    expect(await fetchStatus('/members', 'POST')).toBe(405);
    expect(await fetchStatus('/raft')).toBe(404);
    expect(await fetchStatus('/v3/kv/range', 'POST')).toBe(404);
    expect(await fetchStatus(LANE_PATHS.stream)).toBe(426);
  });
});

describe('a request to a cluster', () => {
  it('returns the cluster ID and members without losing 64-bit precision', async () => {
    const member = await startMember(1n, { members: () => members });
    expect(await fetchMembers([member.url], { timeoutMs: 10_000 })).toEqual({ clusterId: CLUSTER_ID, members });
    expect(await fetchVersion([member.url], { timeoutMs: 10_000 })).toEqual(buildVersions('3.7.0', ''));
  });

  it('tries each member in turn until one responds', async () => {
    const { url: silent } = await startTcp(() => {});
    const unavailable = await startStubServer('not now\n', 'HTTP/1.1 503 Service Unavailable\r\n');
    const member = await startMember(1n, { members: () => members });
    const dead = 'http://127.0.0.1:1';
    expect((await fetchMembers([dead, unavailable, member.url], { timeoutMs: 10_000 })).members).toEqual(members);
    expect((await fetchMembers([silent, member.url], { timeoutMs: 2000 })).members).toEqual(members);
    const error = (await tryFetchMembers([dead, unavailable])) as RosterError;
    expect(error).toBeInstanceOf(RosterError);
    expect(error.message).toBe(
      `no member responded: ${dead}: connect ECONNREFUSED 127.0.0.1:1; ${unavailable}: status 503: not now`,
    );
    expect(((await tryFetchMembers([silent], 50)) as Error).message).toBe(
      `no member responded: ${silent}: no response within 50 ms`,
    );
    expect(((await tryFetchMembers([])) as Error).message).toBe('no member responded: no peer URLs given');
  });

  it('rejects invalid responses', async () => {
    const invalidBodies = [
      'hello',
      '{}',
      '[{"peerURLs":[]}]',
      '[{"id":"x","peerURLs":[]}]',
      '[{"id":0,"peerURLs":[]}]',
      '[{"id":18446744073709551616,"peerURLs":[]}]',
      '[{"id":123456789012345678901,"peerURLs":[]}]',
      '[{"id":1,"peerURLs":"http://a"}]',
      '[{"id":1,"peerURLs":[],"isLearner":"yes"}]',
    ];
    for (const body of invalidBodies) {
      const url = await startStubServer(body);
      expect({ body, message: ((await tryFetchMembers([url])) as Error).message }).toEqual({
        body,
        message: `no member responded: ${url}: not a valid peer response`,
      });
    }
    const anonymous = await startStubServer('[]', 'HTTP/1.1 200 OK\r\n');
    expect(((await tryFetchMembers([anonymous])) as Error).message).toMatch(
      /response is missing the x-etcd-cluster-id header$/,
    );
    expect(await tryFetchMembers([await startStubServer('[{"id":3,"peerURLs":[],"more":{}}]')])).toMatchObject({
      clusterId: 0x1fn,
    });
  });

  it('rejects a response above the size limit', async () => {
    const createPaddedBody = (bytes: number) => `[${' '.repeat(bytes - 2)}]`;
    expect(await tryFetchMembers([await startStubServer(createPaddedBody(PEER_DEFAULTS.answerBytesMax))])).toEqual({
      clusterId: 0x1fn,
      members: [],
    });
    const error = (await tryFetchMembers([
      await startStubServer(createPaddedBody(PEER_DEFAULTS.answerBytesMax + 1)),
    ])) as Error;
    expect(error.message).toMatch(/response exceeds 1048576 bytes$/);
  });

  it('honors its abort signal and times out on an incomplete response', async () => {
    const { url } = await startTcp((socket) => socket.write('HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\n['));
    expect(((await tryFetchMembers([url], 50)) as Error).message).toBe(
      `no member responded: ${url}: no response within 50 ms`,
    );
    const stop = new AbortController();
    const pending = fetchMembers([url, url], { timeoutMs: 10_000, signal: stop.signal }).catch((error: Error) => error);
    stop.abort(new Error('stopped'));
    expect(await pending).toEqual(new Error('stopped'));
  });
});
