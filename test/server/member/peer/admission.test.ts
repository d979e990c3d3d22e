import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { buildVersions } from '../../../../server/config/version.ts';
import type { PeerAddress } from '../../../../server/member/peer/address-book.ts';
import { PeerAdmission } from '../../../../server/member/peer/admission.ts';
import { buildCredentialHeaders } from '../../../../server/member/peer/handshake.ts';
import { PEER_DEFAULTS } from '../../../../server/member/peer/limits.ts';
import { Tickets } from '../../../../server/member/peer/tickets.ts';
import { CLUSTER_ID, closeAll, dialRaw, pollUntil, startMember, startTcp } from './harness.ts';

afterEach(closeAll);

const log = { warn: vi.fn() };
const NOWHERE = 'unix:///nonexistent/peer.sock';

/** A member whose view of the cluster the test sets. */
async function start(id: bigint, { release = '0.6.0', callbacksMax = PEER_DEFAULTS.callbacksMax } = {}) {
  const view = { members: [] as PeerAddress[], removed: new Set<bigint>() };
  const tickets = new Tickets(undefined, log);
  const admission = new PeerAdmission({
    identity: { clusterId: CLUSTER_ID, memberId: id },
    tickets,
    tls: undefined,
    limits: { callbackTimeoutMs: 30_000, callbacksMax },
    members: () => view.members,
    isRemoved: (other) => view.removed.has(other),
  });
  onTestFinished(() => admission.close());
  const member = await startMember(id, {
    admission,
    version: () => ({ ...buildVersions('3.7.0', ''), release }),
    hashKv: async () => ({ hash: 1, revision: 1, compactRevision: 0, currentRevision: 1 }),
    members: () =>
      view.members.map((each) => ({
        ID: each.id,
        name: '',
        peerURLs: [...each.peerUrls],
        clientURLs: [],
        isLearner: false,
      })),
  });
  return { ...member, view, tickets, admission };
}

type Member = Awaited<ReturnType<typeof start>>;

function introduce(...members: Member[]): void {
  for (const member of members) member.view.members = members.map((each) => each.address());
}

/** Connects as `from` does, and keeps the tickets that it gets. */
async function connect(from: Member, to: Member): Promise<boolean> {
  const admitted = await to.admission.admit(from.admission.buildHeaders(to.id));
  if (admitted?.handover !== undefined) from.tickets.receive(to.id, admitted.handover);
  return admitted !== undefined;
}

async function startCluster() {
  const members = await Promise.all([start(1n), start(2n), start(3n)]);
  introduce(...members);
  for (const from of members) for (const to of members) if (from !== to) expect(await connect(from, to)).toBe(true);
  return members;
}

/** Adds a member that meets only `introducer`, which then goes away. */
async function replace(introducer: Member, id: bigint): Promise<Member> {
  const added = await start(id);
  introduce(introducer, added);
  expect(await connect(added, introducer)).toBe(true);
  await introducer.server.close();
  return added;
}

describe('a caller that is no member', () => {
  it.each([
    ['a member', 2n],
    ['an unknown member', 9n],
  ])('cannot connect as %s', async (_, from) => {
    const [a] = await startCluster();
    const own = new Tickets(undefined, log);
    const forged = own.handOver(a.id, from).split('=')[1];
    for (const [token, ticket] of [[], [own.createToken(a.id)], [own.createToken(a.id), forged], ['', 'x.y']]) {
      const { ended } = dialRaw(a.url, { from, to: a.id, headers: buildCredentialHeaders({ from, token, ticket }) });
      expect(await ended).toMatchObject({ code: 403, text: expect.stringContaining('could not be confirmed') });
    }
    expect(a.announcedUrls.size).toBe(0);
  });

  it('is not called back at the address that it announces', async () => {
    const [a, b] = await startCluster();
    const impostor = await start(b.id);
    const headers = { ...impostor.admission.buildHeaders(a.id), 'x-peerurls': impostor.url };
    expect(await dialRaw(a.url, { from: b.id, to: a.id, headers }).ended).toMatchObject({ code: 403 });
  });

  it("is not confirmed by a web server that has taken over a member's address", async () => {
    const [a, b] = await Promise.all([start(1n), start(2n)]);
    for (const status of ['200 OK', '404 Not Found']) {
      const { url } = await startTcp((socket) => socket.end(`HTTP/1.1 ${status}\r\nContent-Length: 2\r\n\r\nok`));
      a.view.members = [{ id: b.id, peerUrls: [url] }];
      expect(await connect(b, a)).toBe(false);
      expect(await a.admission.admit({ 'x-server-from': '2' })).toBeUndefined();
    }
  });

  it('gets neither the hash of the keys nor the status', async () => {
    const [a, b] = await startCluster();
    for (const path of ['hashkv', 'status']) expect((await fetch(`${a.url}/members/${path}`)).status).toBe(403);
    expect((await fetch(`${a.url}/members/hashkv`, { headers: b.admission.buildHeaders(a.id) })).status).toBe(200);
  });

  it('cannot cause more callbacks than the limit, nor keep out a member that has a ticket', async () => {
    const [a, b] = await Promise.all([start(1n, { callbacksMax: 2 }), start(2n)]);
    introduce(a, b);
    await connect(b, a);
    let calls = 0;
    a.view.members = [{ id: b.id, peerUrls: [(await startTcp(() => calls++)).url] }];
    const headers = buildCredentialHeaders({ from: b.id, token: 'x', ticket: undefined });
    const pending = [a.admission.admit(headers), a.admission.admit(headers)];
    await pollUntil(() => calls === 2);
    expect(await a.admission.admit(headers)).toBeUndefined();
    expect(await connect(b, a)).toBe(true);
    a.admission.close();
    expect([await Promise.all(pending), calls]).toEqual([[undefined, undefined], 2]);
  });
});

describe('a removed member', () => {
  it('gets in with nothing that it knew', async () => {
    const [a, b, c] = await startCluster();
    a.view.removed.add(c.id);
    a.view.members = [a.address(), b.address()];
    expect(await connect(c, a)).toBe(false);
    for (const from of [b.id, 9n]) {
      const delegated = c.tickets.handOver(c.id, from).split(',');
      const tickets = [c.tickets.find(a.id), ...delegated.map((entry) => entry.split('=')[1]), b.tickets.find(c.id)];
      // The token that b has sent to c is valid only there.
      for (const ticket of tickets) {
        const headers = buildCredentialHeaders({ from, token: b.tickets.createToken(c.id), ticket });
        expect(await a.admission.admit(headers)).toBeUndefined();
      }
    }
  });

  it('could not have obtained a ticket in another name', async () => {
    const [a, b, c] = await startCluster();
    const claim = (from: bigint) => {
      const entries = c.tickets.handOver(c.id, from).split(',');
      const ticket = entries.find((entry) => entry.startsWith(`${a.id}=`))!.split('=')[1];
      return a.admission.admit(buildCredentialHeaders({ from, token: 'x', ticket }));
    };
    expect([await claim(b.id), await claim(9n)]).toEqual([undefined, {}]);
  });

  it('takes the connections that it vouched for with it', async () => {
    const a = await startMember(1n);
    a.server.setMembers([1n, 2n, 3n], []);
    const [known, unknown] = [dialRaw(a.url, { from: 2n }), dialRaw(a.url, { from: 9n })];
    await Promise.all([known.ready, unknown.ready]);
    a.server.setMembers([1n, 2n], [3n]);
    expect(await unknown.ended).toMatchObject({ text: 'the membership has changed; reconnect' });
    expect(known.socket.readyState).toBe(known.socket.OPEN);
  });
});

describe('a member', () => {
  it('is admitted after it has moved', async () => {
    const [a, b] = await startCluster();
    a.view.members = [{ id: b.id, peerUrls: [NOWHERE] }];
    expect(await connect(b, a)).toBe(true);
  });

  it('is admitted by one that was down while all of its peers were replaced twice', async () => {
    const [absent, b, c] = await startCluster();
    await c.server.close();
    const newest = await replace(await replace(b, 4n), 5n);
    expect(await connect(newest, absent)).toBe(true);
  });

  it('is admitted by one that has issued no ticket, if a common peer lists it', async () => {
    const [absent, b, added] = await Promise.all([start(1n), start(2n), start(4n)]);
    introduce(absent, b);
    expect(await connect(added, absent)).toBe(false);
    introduce(b, added);
    expect(await connect(added, absent)).toBe(true);
  });

  it('is admitted by one that has lost its secret, and gets a new ticket', async () => {
    const [a, b] = await startCluster();
    const restored = await start(a.id);
    introduce(restored, b);
    expect(await connect(b, restored)).toBe(true);
    expect(restored.tickets.verify(b.tickets.find(a.id))).toEqual([b.id]);
  });

  it('needs no credentials while it runs 0.5.0, and then gets no ticket', async () => {
    const [a, old, c] = await Promise.all([start(1n), start(2n, { release: '0.5.0' }), start(3n)]);
    introduce(a, old, c);
    expect(await a.admission.admit({ 'x-server-from': '2' })).toEqual({});
    expect(await a.admission.admit({ 'x-server-from': '3' })).toBeUndefined();
    expect((await fetch(`${a.url}/members/hashkv`)).status).toBe(200);
    await old.server.close();
    expect(await a.admission.admit({ 'x-server-from': '2' })).toBeUndefined();
  });
});

describe('the file of tickets', () => {
  function createPath(): string {
    const directory = mkdtempSync(join(tmpdir(), 'roster-tickets-'));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    return join(directory, 'tickets.json');
  }

  it('keeps issued and held tickets valid across a restart, for its owner only', () => {
    const [pathA, pathB] = [createPath(), createPath()];
    new Tickets(pathB, log).receive(1n, new Tickets(pathA, log).handOver(1n, 2n));
    expect(new Tickets(pathA, log).verify(new Tickets(pathB, log).find(1n))).toEqual([2n]);
    expect(statSync(pathA).mode & 0o777).toBe(0o600);
  });

  it.each(['', '{"secret":', '{"secret":"","tickets":[1]}', '{"secret":7,"tickets":{"1":"x"}}'])(
    'is replaced if it holds %j',
    (text) => {
      const path = createPath();
      writeFileSync(path, text);
      new Tickets(path, log).handOver(1n, 2n);
      expect(JSON.parse(readFileSync(path, 'utf8'))).toEqual({ secret: expect.stringMatching(/^.{43}$/), tickets: {} });
    },
  );

  it('does not keep members apart if it cannot be written', () => {
    const [a, b] = [new Tickets(join(createPath(), 'missing'), log), new Tickets(undefined, log)];
    b.receive(1n, a.handOver(1n, 2n));
    expect(a.verify(b.find(1n))).toEqual([2n]);
    expect(log.warn).toHaveBeenCalledWith(expect.anything(), expect.stringContaining('cannot save the peer tickets'));
  });
});
