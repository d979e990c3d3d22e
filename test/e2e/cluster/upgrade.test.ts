import { afterAll, expect, it } from 'vitest';
import { generateSecret, hashSecret } from '../../../client/credentials/token-secret.ts';
import { sleep } from '../../../lib/async/wait.ts';
import { findExecutable } from '../../support/executable.ts';
import { LAST_RELEASED, RELEASED_VERSIONS } from '../../support/released-versions.ts';
import { rosterMain } from '../../support/roster.ts';
import { byTier } from '../../support/tier.ts';
import { verifyFinalState } from './chaos.ts';
import { Cluster } from './cluster.ts';
import type { Member } from './processes.ts';
import { buildVersion, hasCommit, type VersionBuild } from './releases.ts';
import { Workload } from './workload.ts';

/**
 * Opens the data of every released version. Then performs a rolling upgrade from the last one to the current version
 * and back, while clients read, write and watch. Each version also joins a cluster led by the other and receives the
 * full state from it.
 */
const PROGRAMS = byTier({ ci: ['npm'], soak: ['npm', 'executable'] });
const PROGRESS_TIMEOUT_MS = 60_000;
const FLAGS = [
  '--snapshot-catchup-entries',
  '500',
  '--experimental-initial-corrupt-check',
  '--experimental-corrupt-check-time',
  '2s',
];

const builds: VersionBuild[] = [];
afterAll(() => {
  for (const build of builds) build.remove();
});

/** A cluster on a busy machine can lose its leader at any time, so retry until a member can serve the call. */
async function retryOnServerError(call: () => Promise<Response>): Promise<Response> {
  const deadline = Date.now() + PROGRESS_TIMEOUT_MS;
  for (;;) {
    const response = await call();
    if (response.status < 500 || Date.now() > deadline) return response;
    await sleep(100);
  }
}

/** Calls the JSON gateway, which every version supports. */
async function callGateway(member: Member, path: string, body: object, token = ''): Promise<Record<string, unknown>> {
  const init = { method: 'POST', body: JSON.stringify(body), headers: { authorization: token } };
  const response = await retryOnServerError(() => fetch(`http://${member.endpoint}/v3/${path}`, init));
  const text = await response.text();
  if (!response.ok) throw new Error(`${member.name}, ${path}: ${text}`);
  return JSON.parse(text) as Record<string, unknown>;
}

const base64 = (text: string): string => Buffer.from(text).toString('base64');

/** Enables authentication and returns root's token. */
async function enableAuth(member: Member): Promise<string> {
  for (const name of ['root', 'reader']) await callGateway(member, 'auth/user/add', { name, password: 'secret' });
  await callGateway(member, 'auth/role/add', { name: 'books' });
  const perm = { permType: 'READ', key: base64('/books/'), range_end: base64('/books0') };
  await callGateway(member, 'auth/role/grant', { name: 'books', perm });
  await callGateway(member, 'auth/user/grant', { user: 'reader', role: 'books' });
  await callGateway(member, 'auth/user/grant', { user: 'root', role: 'root' });
  await callGateway(member, 'auth/enable', {});
  return (await callGateway(member, 'auth/authenticate', { name: 'root', password: 'secret' })).token as string;
}

/** Exercises leases, authentication, permissions and the v2 API, each across two cluster members. */
async function exerciseFeatures(cluster: Cluster, round: string): Promise<void> {
  const [first, second] = [cluster.members[0]!, cluster.members.at(-1)!];
  const { token } = cluster;
  const { ID } = await callGateway(first, 'lease/grant', { TTL: 600 }, token);
  await callGateway(second, 'kv/put', { key: base64(`/books/${round}`), value: base64(round), lease: ID }, token);
  const { result } = await callGateway(first, 'lease/keepalive', { ID }, token);
  expect(result).toMatchObject({ TTL: '600' });

  const login = await callGateway(second, 'auth/authenticate', { name: 'reader', password: 'secret' });
  const books = { key: base64(`/books/${round}`) };
  expect(await callGateway(first, 'kv/range', books, login.token as string)).toMatchObject({
    kvs: [{ value: base64(round) }],
  });
  await expect(callGateway(second, 'kv/put', books, login.token as string)).rejects.toThrow('permission denied');

  const authorization = `Basic ${base64('root:secret')}`;
  // Without `quorum`, a member serves the read from its local state, which may be stale.
  const v2 = (member: Member, init: object) =>
    retryOnServerError(() =>
      fetch(`http://${member.endpoint}/v2/keys/old/${round}?quorum=true`, { headers: { authorization }, ...init }),
    );
  const put = await v2(first, { method: 'PUT', body: new URLSearchParams({ value: round, ttl: '600' }) });
  expect(put.ok, await put.text()).toBe(true);
  expect(await (await v2(second, {})).json()).toMatchObject({ node: { value: round } });
}

const AUTHORED_KEY = '/books/signed';

/** Returns the key's last author, as recorded on `member`. */
async function fetchAuthor(member: Member, token: string): Promise<object> {
  const { authors } = await callGateway(member, 'history/authors', { changes: [{ key: base64(AUTHORED_KEY) }] }, token);
  return (authors as object[])[0]!;
}

/** Writes the key through one member, and returns the author that another member has recorded. */
async function writeWithReason(cluster: Cluster, token: string): Promise<object> {
  const headers = { authorization: token, 'x-roster-reason': 'upgrade' };
  const url = `http://${cluster.members[0]!.endpoint}/kv/${AUTHORED_KEY}`;
  expect((await retryOnServerError(() => fetch(url, { method: 'PUT', headers, body: 'x' }))).status).toBe(200);
  return fetchAuthor(cluster.members.at(-1)!, token);
}

for (const { commit } of RELEASED_VERSIONS) {
  it.skipIf(!hasCommit(commit))(`the current version opens data written by ${commit}`, async () => {
    const build = buildVersion(commit);
    builds.push(build);
    const cluster = await Cluster.start({ kind: 'roster', size: 1, flags: FLAGS, main: build.main });
    try {
      const member = cluster.members[0]!;
      cluster.token = await enableAuth(member);
      await exerciseFeatures(cluster, 'old');
      const readAllState = async () => {
        const { token } = await callGateway(member, 'auth/authenticate', { name: 'root', password: 'secret' });
        cluster.token = token as string;
        const read = (path: string, body = {}) => callGateway(member, path, body, cluster.token);
        const headers = { authorization: `Basic ${base64('root:secret')}` };
        const v2 = await fetch(`http://${member.endpoint}/v2/keys/old/old`, { headers });
        const { ttl: _, ...node } = ((await v2.json()) as { node: { ttl: number } }).node;
        return {
          kvs: (await read('kv/range', { key: base64('\0'), range_end: base64('\0') })).kvs,
          leases: new Set((await read('lease/leases')).leases as object[]),
          users: (await read('auth/user/list')).users,
          permissions: (await read('auth/role/get', { role: 'books' })).perm,
          node,
        };
      };
      const before = await readAllState();
      expect(before).toMatchObject({ users: ['reader', 'root'], node: { value: 'old' } });
      expect(before.kvs).toContainEqual(
        expect.objectContaining({ key: base64('/books/old'), lease: expect.any(String) }),
      );
      await member.kill();
      member.main = rosterMain;
      member.start();
      await member.waitUntilHealthy();
      expect(await readAllState()).toEqual(before);
      await exerciseFeatures(cluster, 'new');
    } finally {
      await cluster.stop();
    }
  });
}

for (const program of PROGRAMS) {
  const { commit, version } = LAST_RELEASED;
  const current = program === 'npm' ? rosterMain : findExecutable();
  it.skipIf(!hasCommit(commit) || current === undefined)(
    `members upgrade from ${commit} to the current version (${program}) and downgrade again`,
    async () => {
      const build = buildVersion(commit);
      builds.push(build);
      const { main: old } = build;
      const cluster = await Cluster.start({ kind: 'roster', size: 3, flags: FLAGS, main: old });
      let workload: Workload | undefined;
      try {
        cluster.token = await enableAuth(cluster.members[0]!);
        workload = new Workload(cluster, {
          seed: 1,
          writers: 3,
          sharedKeyClients: 3,
          watchers: 2,
          pauseMsMax: byTier({ ci: 150, soak: 30 }),
        });
        workload.start();
        await workload.waitForProgress(PROGRESS_TIMEOUT_MS);

        const restart = async (member: Member, main: string): Promise<void> => {
          expect(await member.terminate(), member.tailLog()).toBe(0);
          member.main = main;
          member.start();
          await member.waitUntilHealthy();
          await workload!.waitForProgress(PROGRESS_TIMEOUT_MS);
        };
        /** Adds a member that runs a different version than the leader, then removes it. */
        const addAndRemoveMember = async (main: string): Promise<void> => {
          const guest = await cluster.addMember(true, main);
          await workload!.waitForProgress(PROGRESS_TIMEOUT_MS);
          await cluster.removeMember(guest);
        };

        await addAndRemoveMember(current!);
        const secret = generateSecret();
        const createToken = () => {
          const request = {
            name: 'ci',
            user: 'reader',
            hash: Buffer.from(hashSecret(secret), 'latin1').toString('base64'),
          };
          return callGateway(cluster.members[0]!, 'credentials/token/create', request, cluster.token).then(
            () => 'created',
            String,
          );
        };
        const expectTokenAccepted = async (): Promise<void> => {
          for (const member of cluster.members) {
            await callGateway(member, 'kv/range', { key: base64(AUTHORED_KEY) }, secret);
          }
        };
        await expect.poll(createToken).toBe('created');
        for (const member of [...cluster.members]) {
          await expectTokenAccepted();
          await restart(member, current!);
          await exerciseFeatures(cluster, `up-${member.name}`);
        }
        const token = cluster.token!;
        const author = await writeWithReason(cluster, token);
        expect(author).toMatchObject({ name: 'root', kind: 'USER', reason: 'upgrade' });
        const downgradeRequest = { action: 'ENABLE', version };
        await expectTokenAccepted();
        expect(await callGateway(cluster.members[0]!, 'maintenance/downgrade', downgradeRequest, token)).toMatchObject({
          version,
        });
        await addAndRemoveMember(old);
        for (const member of [...cluster.members]) {
          await restart(member, old);
          await exerciseFeatures(cluster, `back-${member.name}`);
          await expectTokenAccepted();
        }
        await callGateway(cluster.members[0]!, 'maintenance/downgrade', { action: 'CANCEL' }, token);
        expect(await fetchAuthor(cluster.members[0]!, token)).toEqual(author);

        const revision = await workload.settle();
        expect(await verifyFinalState(cluster, workload, revision)).toEqual([]);
        expect(workload.verify().problems).toEqual([]);
        expect(
          await callGateway(cluster.members[0]!, 'maintenance/alarm', { action: 'GET' }, cluster.token),
        ).not.toHaveProperty('alarms');
      } finally {
        await workload?.stop();
        await cluster.stop();
      }
    },
  );
}
