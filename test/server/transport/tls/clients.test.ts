import http2 from 'node:http2';
import { connect as connectRaw } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/etcd/client.ts';
import { readCommonName } from '../../../../lib/grpc/http2/common-name.ts';
import { createListener } from '../../../../server/transport/listen/http2-listener.ts';
import { Tls } from '../../../../server/transport/tls/tls.ts';
import { respondOk } from '../../../lib/grpc/http2/support.ts';
import { hasOpenssl, TestCa, TlsDirectory } from './certificate-authority.ts';
import { get, handshake, startTlsServer, waitUntil } from './server.ts';

/** Tests client connections to a full member: certificate rejection and live certificate rotation. */
describe.skipIf(!hasOpenssl)('client TLS', () => {
  let ourCa: TestCa;
  let otherCa: TestCa;
  const directories: TlsDirectory[] = [];
  const createTlsDirectory = () => directories[directories.push(new TlsDirectory()) - 1]!;
  beforeAll(() => {
    ourCa = new TestCa('ours');
    otherCa = new TestCa('theirs');
  });
  afterAll(() => {
    ourCa.remove();
    otherCa.remove();
    for (const directory of directories) directory.remove();
  });

  it('rejects clients without a valid certificate and logs the reason', async () => {
    const files = createTlsDirectory();
    const revoked = ourCa.issue('revoked');
    const own = ourCa.issue('server');
    const server = await startTlsServer(join(files.path, 'data'), [
      '--cert-file',
      files.write('cert', own.cert),
      '--key-file',
      files.write('key', own.key),
      '--trusted-ca-file',
      files.write('ca', ourCa.cert),
      '--client-crl-file',
      files.write('crl', ourCa.revoke(revoked)),
      '--client-cert-allowed-hostname',
      'localhost,other.example',
    ]);
    const { lines, port } = server;
    const expectRejected = async (credentials: object, reason: RegExp) => {
      const before = lines.length;
      expect((await handshake(port, { ca: ourCa.cert, ...credentials })).bytes).toBe(0);
      const findLogLine = () => lines.slice(before).find(({ msg }) => msg === 'rejected connection on client endpoint');
      await waitUntil(() => findLogLine() !== undefined);
      expect(findLogLine()).toMatchObject({ level: 40, remote: '127.0.0.1', reason: expect.stringMatching(reason) });
      return findLogLine()!;
    };
    try {
      expect(await get(port, { ca: ourCa.cert, ...ourCa.issue('alice') })).toBe(200);
      await expectRejected({}, /^the client presented no certificate$/);
      const untrusted = await expectRejected(otherCa.issue('mallory'), /not signed by a CA in the trusted CA file/);
      expect(untrusted).toMatchObject({ subject: 'CN=mallory', issuer: 'CN=theirs' });
      const past = { start: '20200101000000Z', end: '20210101000000Z' };
      await expectRejected(
        ourCa.issue('old', past),
        /^the client certificate \(valid until Jan {2}1 00:00:00 2021 GMT\) or a CA/,
      );
      await expectRejected(
        ourCa.issue('early', { start: '20900101000000Z', end: '20910101000000Z' }),
        /is not valid before/,
      );
      await expectRejected(revoked, /^the certificate with serial number [0-9A-F]+ is revoked$/);
      await expectRejected(
        ourCa.issue('x', { altNames: 'DNS:strange.example' }),
        /does not match any allowed common name or hostname/,
      );
      await expectRejected(ourCa.issue('server only', { usage: 'serverAuth' }), /not valid for client authentication/);
      await expectRejected(
        { maxVersion: 'TLSv1.1', minVersion: 'TLSv1', ciphers: 'DEFAULT@SECLEVEL=0' },
        /none of the allowed TLS versions/,
      );
      const plain = connectRaw(port, '127.0.0.1', () => plain.write('GET / HTTP/1.1\r\n\r\n'));
      plain.on('error', () => {});
      await new Promise((resolve) => plain.once('close', resolve));
      await waitUntil(() => lines.some(({ reason }) => String(reason).startsWith('the client is not using TLS')));
      // The client aborts the connection because the server certificate does not match this hostname.
      const wrongHostOptions = { ca: ourCa.cert, servername: 'strange.example', ...ourCa.issue('alice') };
      expect((await handshake(port, wrongHostOptions)).error).toBe('ERR_TLS_CERT_ALTNAME_INVALID');
      expect(await get(port, { ca: ourCa.cert, ...ourCa.issue('bob') })).toBe(200);
    } finally {
      await server.stop();
    }
  });

  it('does not resume sessions, so that every connection is verified', async () => {
    const files = createTlsDirectory();
    const [own, alice] = [ourCa.issue('server'), ourCa.issue('alice')];
    const args = ['--cert-file', files.write('cert', own.cert), '--key-file', files.write('key', own.key)];
    const server = await startTlsServer(join(files.path, 'data'), [
      ...args,
      '--trusted-ca-file',
      files.write('ca', ourCa.cert),
    ]);
    try {
      for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const) {
        let session: Buffer | undefined;
        const { connect } = await import('node:tls');
        const first = connect({ host: '127.0.0.1', port: server.port, ca: ourCa.cert, maxVersion, ...alice });
        first.on('session', (ticket) => {
          session = ticket;
        });
        first.on('secureConnect', () => first.write('GET /version HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n'));
        first.resume();
        await new Promise((resolve) => first.once('close', resolve));
        const second = await handshake(server.port, {
          ca: ourCa.cert,
          maxVersion,
          ...alice,
          ...(session && { session }),
        });
        expect(second).toMatchObject({ reused: false, error: '' });
        expect(second.bytes).toBeGreaterThan(0);
      }
    } finally {
      await server.stop();
    }
  });

  it('rotates certificates and CAs under load without failing a request', async () => {
    const files = createTlsDirectory();
    const first = ourCa.issue('server 1');
    const server = await startTlsServer(join(files.path, 'data'), [
      '--cert-file',
      files.write('cert', first.cert),
      '--key-file',
      files.write('key', first.key),
      '--trusted-ca-file',
      files.write('ca', ourCa.cert),
    ]);
    const { lines, port } = server;
    const oldClient = ourCa.issue('alice');
    const ca = [ourCa.cert, otherCa.cert];
    let credentials = oldClient;
    const old = new Client({
      endpoints: [`https://127.0.0.1:${port}`],
      tls: { ca: Buffer.from(ca.join('\n')), cert: Buffer.from(credentials.cert), key: Buffer.from(credentials.key) },
    });
    const failures: unknown[] = [];
    let [done, puts, gets] = [false, 0, 0];
    const repeat = async (request: () => Promise<unknown>) => {
      while (!done) await request().catch((error: unknown) => failures.push(error));
    };
    const load = [
      repeat(async () => {
        await old.put(`k${puts % 10}`, 'v');
        puts++;
      }),
      repeat(async () => {
        expect(await get(port, { ca, ...credentials })).toBe(200);
        gets++;
      }),
    ];
    const countReloads = () => lines.filter(({ msg }) => msg === 'TLS files reloaded').length;
    const rotate = async (change: () => void) => {
      const [before, putsBefore, getsBefore] = [countReloads(), puts, gets];
      change();
      await waitUntil(() => countReloads() > before);
      await waitUntil(() => puts > putsBefore + 20 && gets > getsBefore + 10);
    };
    try {
      const second = ourCa.issue('server 2');
      await rotate(() => {
        files.write('cert', second.cert);
        files.write('key', second.key);
      });
      await rotate(() => files.write('ca', `${ourCa.cert}${otherCa.cert}`));
      credentials = otherCa.issue('alice');
      const third = otherCa.issue('server 3');
      await rotate(() => {
        files.write('key', third.key);
        files.write('cert', third.cert);
      });
      await rotate(() => files.write('ca', otherCa.cert));
    } finally {
      done = true;
      await Promise.all(load);
      old.close();
    }
    expect(failures).toEqual([]);
    // The rotation is complete: neither side trusts the old CA.
    expect((await handshake(port, { ca, ...oldClient })).bytes).toBe(0);
    expect((await handshake(port, { ca: ourCa.cert, ...credentials })).error).not.toBe('');
    expect(await get(port, { ca: otherCa.cert, ...credentials })).toBe(200);
    await server.stop();
  });

  it('takes the username from the certificate only when configured to', async () => {
    const [own, alice] = [ourCa.issue('server'), ourCa.issue('alice')];
    for (const nameIsUser of [true, false]) {
      const names: (string | undefined)[] = [];
      const listener = createListener({
        tls: new Tls({ demandCertificate: true, nameIsUser }, { own, ca: [ourCa.cert] }),
        http2: {
          onStream: (stream) => {
            names.push(stream.commonName);
            respondOk(stream);
          },
        },
        onHttp1: (socket) => names.push(readCommonName(socket)),
      });
      const { port } = await listener.listen(0, '127.0.0.1');
      const session = http2.connect(`https://127.0.0.1:${port}`, { ca: ourCa.cert, ...alice });
      session.on('error', () => {});
      session.request({ ':path': '/' }).resume();
      get(port, { ca: ourCa.cert, ...alice }).catch(() => {});
      await waitUntil(() => names.length === 2);
      expect(names).toEqual(nameIsUser ? ['alice', 'alice'] : [undefined, undefined]);
      session.destroy();
      listener.destroy();
    }
  });
});
