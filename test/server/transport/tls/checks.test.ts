import type { AddressInfo } from 'node:net';
import { connect, type Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { connect as connectTls, type PeerCertificate } from 'node:tls';
import { afterEach, describe, expect, it } from 'vitest';
import { UsageError } from '../../../../core/util/usage-error.ts';
import { toAddressBytes } from '../../../../lib/net/ip-address.ts';
import { toOpenSslCiphers } from '../../../../server/config/cipher-suites.ts';
import { readServeFlags } from '../../../../server/config/serve-flags.ts';
import {
  checkPeerAddress,
  HOST_LOOKUPS_MAX,
  LOOKUP_TIMEOUT_MS,
} from '../../../../server/transport/tls/address-check.ts';
import { parseElement, parseElements, parseTime, Tag } from '../../../../server/transport/tls/der.ts';
import {
  type ConnectionRejection,
  LINES_MAX,
  REPEAT_INTERVAL_MS,
  RejectionLog,
  TRACKED_ENTRIES_MAX,
} from '../../../../server/transport/tls/rejection-log.ts';
import { Tls } from '../../../../server/transport/tls/tls.ts';
import { createTlsServer, type HandshakeLimits } from '../../../../server/transport/tls/tls-server.ts';
import { CERTIFICATE, PRIVATE_KEY } from '../../../lib/grpc/http2/certificate.ts';
import { createRecordingLog, get, waitUntil } from './server.ts';

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of cleanups.splice(0)) await close();
});

async function openServer(policy: object, limits: Partial<HandshakeLimits> = {}) {
  const rejections: ConnectionRejection[] = [];
  const server = createTlsServer({
    tls: new Tls(policy, { own: { cert: CERTIFICATE, key: PRIVATE_KEY } }),
    limits: { handshakeTimeoutMs: 60_000, handshakesMax: 100, handshakePatienceMs: 0, ...limits },
    onSecure: (socket) => {
      socket.resume();
      socket.end('HTTP/1.1 200 OK\r\ncontent-length: 0\r\nconnection: close\r\n\r\n');
    },
    onRejected: (rejection) => rejections.push(rejection),
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;
  const raw: Socket[] = [];
  cleanups.push(() => {
    for (const socket of raw) socket.destroy();
    return new Promise((resolve) => server.close(resolve));
  });
  const openIdleSocket = async () => {
    const socket = connect(port, '127.0.0.1');
    raw.push(socket);
    socket.on('error', () => {});
    await new Promise((resolve) => socket.once('connect', resolve));
    return socket;
  };
  return { port, refused: rejections, idle: openIdleSocket };
}

describe('handshakes', () => {
  it('report the reason when the client rejects the certificate, on any OpenSSL version', async () => {
    const { port, refused } = await openServer({});
    // A fatal bad_certificate alert, as sent by Go (RFC 8446, section 6).
    const alert = Buffer.of(0x15, 3, 3, 0, 2, 2, 42);
    const socket = connect(port, '127.0.0.1').on('error', () => {});
    const firstFlight = new Duplex({ read() {}, write: (hello: Buffer) => void socket.write(hello) });
    const client = connectTls({ socket: firstFlight, maxVersion: 'TLSv1.2' }).on('error', () => {});
    socket.once('data', () => socket.write(alert));
    await waitUntil(() => refused.length > 0);
    socket.destroy();
    client.destroy();
    expect(refused[0]!.reason).toMatch(/^the client rejected this member's certificate/);
  });

  it('are aborted after the timeout', async () => {
    const { refused, idle } = await openServer({}, { handshakeTimeoutMs: 50 });
    const socket = await idle();
    await new Promise((resolve) => socket.once('close', resolve));
    expect(refused).toEqual([{ remote: '127.0.0.1', reason: 'the TLS handshake took longer than 50 ms' }]);
  });

  it('over the limit evict the oldest handshake once its grace period has passed', async () => {
    const { port, refused, idle } = await openServer({}, { handshakesMax: 3 });
    const sockets = [await idle(), await idle(), await idle()];
    const fourth = await idle();
    await new Promise((resolve) => sockets[0]!.once('close', resolve));
    expect([sockets[1]!, sockets[2]!, fourth].map(({ destroyed }) => destroyed)).toEqual([false, false, false]);
    expect(await get(port, { ca: CERTIFICATE })).toBe(200);
    expect(refused.every(({ harmless }) => harmless === true)).toBe(true);
  });

  it('over the limit are rejected while the oldest handshake is within its grace period', async () => {
    const { refused, idle } = await openServer({}, { handshakesMax: 3, handshakePatienceMs: 60_000 });
    const sockets = [await idle(), await idle(), await idle()];
    const fourth = await idle();
    await new Promise((resolve) => (fourth.destroyed ? resolve(0) : fourth.once('close', resolve)));
    expect(refused[0]).toEqual({ remote: '127.0.0.1', reason: 'too many concurrent TLS handshakes' });
    expect(sockets.map(({ destroyed }) => destroyed)).toEqual([false, false, false]);
  });

  it('do not count toward the limit once complete', async () => {
    const { port } = await openServer({}, { handshakesMax: 1, handshakePatienceMs: 60_000 });
    for (let i = 0; i < 5; i++) expect(await get(port, { ca: CERTIFICATE })).toBe(200);
  });

  it('succeed only with allowed versions and cipher suites', async () => {
    const suites = toOpenSslCiphers(['TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384']);
    const { port, refused } = await openServer({ maxVersion: 'TLSv1.2', ciphers: suites });
    const ca = CERTIFICATE;
    expect(await get(port, { ca, ciphers: 'ECDHE-ECDSA-AES256-GCM-SHA384' })).toBe(200);
    await expect(get(port, { ca, ciphers: 'ECDHE-ECDSA-AES128-GCM-SHA256' })).rejects.toThrow();
    await waitUntil(() => refused.some(({ reason }) => reason.includes('--cipher-suites')));
    await expect(get(port, { ca, minVersion: 'TLSv1.3' })).rejects.toThrow();
    await waitUntil(() => refused.some(({ reason }) => reason.includes('--tls-min-version')));
  });
});

describe('RejectionLog', () => {
  const start = () => {
    const { lines, log } = createRecordingLog();
    let now = 0;
    const rejections = new RejectionLog(log, 'client', () => now);
    return { lines, refusals: rejections, pass: (ms: number) => (now += ms) };
  };

  it('logs each rejection once, then once per interval with a repeat count', () => {
    const { lines, refusals, pass } = start();
    for (let i = 0; i < 5; i++) refusals.add({ remote: 'a', reason: 'x' });
    refusals.add({ remote: 'b', reason: 'x' });
    refusals.add({ remote: 'a', reason: 'y' });
    expect(lines.map(({ remote, reason }) => [remote, reason])).toEqual([
      ['a', 'x'],
      ['b', 'x'],
      ['a', 'y'],
    ]);
    pass(REPEAT_INTERVAL_MS);
    refusals.add({ remote: 'a', reason: 'x' });
    expect(lines.at(-1)).toMatchObject({ remote: 'a', 'times-before': 4 });
  });

  it('limits lines per interval and reports how many were suppressed', () => {
    const { lines, refusals, pass } = start();
    for (let i = 0; i <= LINES_MAX; i++) refusals.add({ remote: `a${i}`, reason: 'x' });
    expect(lines).toHaveLength(LINES_MAX);
    pass(REPEAT_INTERVAL_MS);
    refusals.add({ remote: 'c', reason: 'x' });
    expect(lines.at(-1)).toMatchObject({ remote: 'c', 'others-not-logged': 1 });
  });

  it('tracks a limited number of rejections and evicts the oldest', () => {
    const { lines, refusals, pass } = start();
    const addAndCheckLogged = (remote: string) => {
      const before = lines.length;
      refusals.add({ remote, reason: 'x' });
      return lines.length > before;
    };
    // Entries are evicted only by count, so advancing the clock is safe.
    for (let i = 0; i < TRACKED_ENTRIES_MAX; i++) {
      if (i % LINES_MAX === 0) pass(REPEAT_INTERVAL_MS);
      expect(addAndCheckLogged(`a${i}`)).toBe(true);
      if (i === 0) refusals.add({ remote: 'a0', reason: 'x' });
    }
    pass(REPEAT_INTERVAL_MS);
    expect(addAndCheckLogged('one more')).toBe(true);
    expect(addAndCheckLogged('a0')).toBe(true);
    // The repeat count was evicted along with the entry.
    expect(lines.at(-1)).not.toHaveProperty('times-before');
  });
});

describe("a member's address", () => {
  const certificate = (subjectaltname: string | undefined) =>
    ({ subject: { CN: 'x' }, ...(subjectaltname && { subjectaltname }) }) as unknown as PeerCertificate;
  const failingResolver = {
    lookupHost: () => Promise.reject(new Error('none')),
    lookupAddress: () => Promise.reject(new Error('none')),
  };
  const check = (remote: string, names: string | undefined, resolver = failingResolver as never) =>
    checkPeerAddress(remote, certificate(names), resolver);

  it('is accepted if the certificate lists it', async () => {
    expect(await check('10.0.0.1', 'IP Address:10.0.0.2, IP Address:10.0.0.1')).toBeUndefined();
    expect(await check('::ffff:10.0.0.1', 'IP Address:10.0.0.1')).toBeUndefined();
    expect(await check('10.0.0.3', 'IP Address:10.0.0.1')).toMatch(
      /valid for 10\.0\.0\.1, but the connection is from 10\.0\.0\.3/,
    );
    expect(await check('10.0.0.3', undefined)).toBeUndefined();
  });

  it('is accepted if a DNS name in the certificate resolves to it or a wildcard matches its reverse lookup', async () => {
    const resolver = {
      lookupHost: async (name: string) => (name === 'm.example' ? ['fe80::1', '10.0.0.3'] : []),
      lookupAddress: async (address: string) =>
        address === '10.0.0.4' ? ['a.wild.example.', 'b.a.other.example'] : [],
    } as never;
    expect(await check('10.0.0.3', 'DNS:x.example, DNS:m.example', resolver)).toBeUndefined();
    expect(await check('10.0.0.5', 'DNS:x.example, DNS:m.example', resolver)).toBeDefined();
    expect(await check('10.0.0.4', 'DNS:*.wild.example', resolver)).toBeUndefined();
    expect(await check('10.0.0.4', 'DNS:*.other.example', resolver)).toBeDefined();
  });

  it('is checked with a bounded number of lookups and a timeout', {
    timeout: LOOKUP_TIMEOUT_MS + 60_000,
  }, async () => {
    let lookups = 0;
    const slow = {
      lookupHost: () => new Promise(() => lookups++),
      lookupAddress: () => new Promise(() => {}),
    } as never;
    const names = Array.from({ length: HOST_LOOKUPS_MAX + 1 }, (_, i) => `DNS:n${i}.example`);
    expect(await check('10.0.0.3', names.join(', '), slow)).toBeDefined();
    expect(lookups).toBe(HOST_LOOKUPS_MAX);
  });

  it('is compared byte by byte', () => {
    expect(toAddressBytes('1.2.3.4').toString('hex')).toBe('01020304');
    expect(toAddressBytes('::1').toString('hex')).toBe(`${'00'.repeat(15)}01`);
    expect(toAddressBytes('2001:DB8::ff00:42:8329').toString('hex')).toBe('20010db8000000000000ff0000428329');
    expect(toAddressBytes('1:2:3:4:5:6:7:8').toString('hex')).toBe('00010002000300040005000600070008');
  });
});

describe('TLS flags', () => {
  it.each([
    [['--cipher-suites', 'TLS_NONE'], 'unexpected TLS cipher suite "TLS_NONE"'],
    [['--cipher-suites', 'TLS_RSA_WITH_RC4_128_SHA'], 'no longer supported'],
    [['--tls-min-version', 'TLS1.3', '--cipher-suites', 'TLS_RSA_WITH_AES_128_CBC_SHA'], 'applies only to TLS 1.2'],
    [['--tls-min-version', 'TLS1.3', '--tls-max-version', 'TLS1.2'], 'is higher than'],
    [['--tls-min-version', 'TLS1.1'], 'must be one of TLS1.2, TLS1.3'],
    [['--client-crl-file', 'a'], '--client-crl-file has no effect without --trusted-ca-file'],
    [['--peer-crl-file', 'a'], '--peer-crl-file has no effect without --peer-trusted-ca-file'],
    [['--client-cert-allowed-hostname', 'a'], '--client-cert-allowed-hostname requires --trusted-ca-file'],
    [['--client-cert-file', 'a'], '--client-cert-file and --client-key-file must be set together'],
    [['--peer-client-key-file', 'a'], '--peer-client-cert-file and --peer-client-key-file must be set together'],
    [['--self-signed-cert-validity', '0'], 'must be an integer from 1'],
    [['--listen-peer-urls', 'https://a:1'], '--peer-auto-tls'],
  ])('%j is rejected with a descriptive error', (args, message) => {
    expect(() => readServeFlags(args, {})).toThrow(UsageError);
    expect(() => readServeFlags(args, {})).toThrow(message);
  });

  it('map Go cipher suite names to OpenSSL names and leave TLS 1.3 suites enabled', () => {
    expect(toOpenSslCiphers([])).toBeUndefined();
    const all = toOpenSslCiphers(['TLS_AES_128_GCM_SHA256', 'TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256'])!;
    expect(all.split(':')).toEqual([
      'TLS_AES_256_GCM_SHA384',
      'TLS_CHACHA20_POLY1305_SHA256',
      'TLS_AES_128_GCM_SHA256',
      'ECDHE-RSA-CHACHA20-POLY1305',
    ]);
    expect(readServeFlags(['--auto-tls', '--listen-peer-urls', 'https://a:1', '--peer-auto-tls'], {})['auto-tls']).toBe(
      true,
    );
  });
});

describe('DER', () => {
  const sequence = (lengthHex: string, body: Buffer) => Buffer.concat([Buffer.from(`30${lengthHex}`, 'hex'), body]);

  it('reads length fields of every width', () => {
    const lengths = { '00': 0, '01': 1, '7f': 127, '8180': 128, '81ff': 255, '820100': 256, '82ffff': 65_535 };
    for (const [hex, length] of Object.entries(lengths)) {
      const body = Buffer.alloc(length, 7);
      expect(parseElement(sequence(hex, body)).body.equals(body)).toBe(true);
    }
  });

  it('rejects truncated data', () => {
    const whole = sequence('82012c', Buffer.alloc(300, 1));
    for (let cut = 1; cut < whole.length; cut++)
      expect(() => parseElements(whole.subarray(0, cut))).toThrow(/^(truncated|invalid) DER/);
    expect(() => parseElement(Buffer.from([0x30, 0x80, 0, 0]))).toThrow('invalid DER length');
    expect(() => parseElement(Buffer.from([0x30, 0x85, 0, 0, 0, 0, 0]))).toThrow('invalid DER length');
  });

  it('parses both time formats with second precision', () => {
    const read = (tag: number, text: string) =>
      parseTime(parseElement(Buffer.from([tag, text.length, ...Buffer.from(text)])));
    expect(read(Tag.UTC_TIME, '991231235959Z')).toBe(Date.parse('1999-12-31T23:59:59Z'));
    expect(read(Tag.UTC_TIME, '491231235959Z')).toBe(Date.parse('2049-12-31T23:59:59Z'));
    expect(read(Tag.GENERALIZED_TIME, '20500101000000Z')).toBe(Date.parse('2050-01-01T00:00:00Z'));
  });
});
