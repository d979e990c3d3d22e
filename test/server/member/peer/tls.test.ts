import { connect } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import { fetchMembers } from '../../../../server/member/peer/peer-client.ts';
import type { TlsPolicy } from '../../../../server/transport/tls/policy.ts';
import { Tls } from '../../../../server/transport/tls/tls.ts';
import { pem } from './certificates.ts';
import { append, chunk, closeAll, heartbeat, pollUntil, startMember, waitForConnection } from './harness.ts';

afterEach(closeAll);

const url = 'https://127.0.0.1:0';
const createTls = (own: { cert: string; key: string } | undefined, policy: Partial<TlsPolicy> = {}) =>
  new Tls(policy, { ca: [pem.ca], ...(own && { own }) });
const requireClientCert = { demandCertificate: true };
const anonymousTls = createTls(undefined);
const memberTls = createTls(pem.member, requireClientCert);
const guestTls = createTls(pem.guest);
const untrustedTls = createTls(pem.other);

/** Dials member 2 (`listening`) from member 1 (`dialing`). Returns the failure reason, or '' on success. */
async function tryConnect(dialing: Tls | undefined, listening: Tls): Promise<string> {
  const member1 = await startMember(1n, dialing === undefined ? {} : { tls: dialing });
  const member2 = await startMember(2n, { tls: listening, url });
  member1.transport.setMembers([member2.address()]);
  await pollUntil(
    () => member1.transport.activeSince(2n) !== undefined || member1.transport.counters().get(2n)!.dialsFailed > 1,
  );
  if (member1.transport.activeSince(2n) !== undefined) {
    member1.transport.send([heartbeat(1n, 2n)]);
    await pollUntil(() => member2.received.length === 1);
    return '';
  }
  expect(member2.received).toEqual([]);
  return String(member1.log.find(({ reason }) => reason !== undefined)!.reason);
}

describe('TLS between members', () => {
  it('carries all messages, with certificates on both sides', async () => {
    const limits = { pingIntervalMs: 20, pingsUnansweredMax: 500, silentIntervalsMax: 500 };
    const member1 = await startMember(1n, { tls: memberTls, url, limits });
    const member2 = await startMember(2n, { tls: memberTls, url, limits });
    member1.transport.setMembers([member2.address()]);
    member2.transport.setMembers([member1.address()]);
    await waitForConnection(member1, member2);
    await waitForConnection(member2, member1);
    member1.transport.send([append(1n, 2n, 1, 1_000_000), chunk(1n, 2n, 1n, 2_000_000), heartbeat(1n, 2n)]);
    member2.transport.send([heartbeat(2n, 1n)]);
    await pollUntil(() => member2.received.length === 3 && member1.received.length === 1);
    // Pings also count as received bytes over TLS.
    await pollUntil(() => member1.transport.counters().get(2n)!.roundTripMs > 0);
    expect({ oneUnreachable: member1.unreachableIds, twoUnreachable: member2.unreachableIds }).toEqual({
      oneUnreachable: [],
      twoUnreachable: [],
    });
  });

  it('requires a client certificate only if configured', async () => {
    expect(await tryConnect(anonymousTls, createTls(pem.member))).toBe('');
    expect(await tryConnect(anonymousTls, memberTls)).toMatch(/certificate required|ECONNRESET|socket hang up/);
  });

  it('requires the client certificate to be signed by the CA', async () => {
    expect(await tryConnect(guestTls, memberTls)).toBe('');
    expect(await tryConnect(untrustedTls, memberTls)).toMatch(/unknown ca|ECONNRESET|socket hang up/);
  });

  it('requires an allowed name in the client certificate if names are configured', async () => {
    const disconnectPattern = /ECONNRESET|socket hang up|disconnected/;
    expect(
      await tryConnect(memberTls, createTls(pem.member, { ...requireClientCert, allowedCn: ['x', 'member'] })),
    ).toBe('');
    expect(
      await tryConnect(guestTls, createTls(pem.member, { ...requireClientCert, allowedCn: ['x', 'member'] })),
    ).toMatch(disconnectPattern);
    expect(
      await tryConnect(
        guestTls,
        createTls(pem.member, { ...requireClientCert, allowedHostname: ['x', 'guest.example'] }),
      ),
    ).toBe('');
    expect(
      await tryConnect(
        memberTls,
        createTls(pem.member, { ...requireClientCert, allowedHostname: ['x', 'guest.example'] }),
      ),
    ).toMatch(disconnectPattern);
  });

  it('rejects a server certificate that is not signed by the CA or is for another host', async () => {
    expect(await tryConnect(anonymousTls, untrustedTls)).toMatch(/self-signed certificate/);
    expect(await tryConnect(undefined, memberTls)).toMatch(/certificate/);
    const member1 = await startMember(1n, { tls: anonymousTls });
    const member2 = await startMember(2n, { tls: guestTls, url: 'https://localhost:0' });
    member1.transport.setMembers([member2.address()]);
    await pollUntil(() =>
      member1.log.some(({ reason }) => /does not match certificate's altnames/.test(String(reason))),
    );
  });

  it('allows clients with a certificate to request the member list', async () => {
    const member2 = await startMember(2n, { tls: memberTls, url });
    expect((await fetchMembers([member2.url], { tls: guestTls, timeoutMs: 10_000 })).members).toEqual([]);
    await expect(fetchMembers([member2.url], { tls: anonymousTls, timeoutMs: 10_000 })).rejects.toThrow(
      /^no member responded: /,
    );
    await expect(fetchMembers([member2.url], { timeoutMs: 10_000 })).rejects.toThrow(/certificate/);
  });

  it('closes a connection that does not complete the handshake in time', async () => {
    const member2 = await startMember(2n, { tls: memberTls, url, limits: { tlsHandshakeTimeoutMs: 50 } });
    const socket = connect(Number(new URL(member2.url).port), '127.0.0.1');
    socket.on('error', () => {});
    await new Promise((resolve) => socket.once('close', resolve));
  });
});

describe('invalid credentials', () => {
  it('are rejected at startup and when dialing', async () => {
    const broken = createTls({ cert: pem.member.cert, key: 'no key' });
    await expect(startMember(1n, { tls: broken, url })).rejects.toThrow(/^cannot listen for peers on https:/);
    const member1 = await startMember(1n, { tls: broken });
    member1.transport.setMembers([{ id: 2n, peerUrls: ['https://127.0.0.1:1'] }]);
    await pollUntil(() => member1.transport.counters().get(2n)!.dialsFailed > 2);
  });
});
