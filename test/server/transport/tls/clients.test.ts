import http2 from 'node:http2';
import { connect as connectRaw } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/etcd/client.ts';
import { commonNameOf } from '../../../../lib/grpc/http2/common-name.ts';
import { createListener } from '../../../../server/transport/listen/http2-listener.ts';
import { Tls } from '../../../../server/transport/tls/tls.ts';
import { answerOk } from '../../../lib/grpc/http2/support.ts';
import { Authority, hasOpenssl, TlsFolder } from './authority.ts';
import { get, handshake, startTlsServer, until } from './server.ts';

/** Tests client connections to a full member: certificate rejection and live certificate rotation. */
describe.skipIf(!hasOpenssl)('client TLS', () => {
  let ours: Authority;
  let theirs: Authority;
  const folders: TlsFolder[] = [];
  const folder = () => folders[folders.push(new TlsFolder()) - 1]!;
  beforeAll(() => {
    ours = new Authority('ours');
    theirs = new Authority('theirs');
  });
  afterAll(() => {
    ours.remove();
    theirs.remove();
    for (const one of folders) one.remove();
  });

  it('rejects clients without a valid certificate and logs the reason', async () => {
    const files = folder();
    const revoked = ours.issue('revoked');
    const own = ours.issue('server');
    const server = await startTlsServer(join(files.path, 'data'), [
      '--cert-file',
      files.write('cert', own.cert),
      '--key-file',
      files.write('key', own.key),
      '--trusted-ca-file',
      files.write('ca', ours.cert),
      '--client-crl-file',
      files.write('crl', ours.revoke(revoked)),
      '--client-cert-allowed-hostname',
      'localhost,other.example',
    ]);
    const { lines, port } = server;
    const refused = async (who: object, reason: RegExp) => {
      const before = lines.length;
      expect((await handshake(port, { ca: ours.cert, ...who })).bytes).toBe(0);
      const found = () => lines.slice(before).find(({ msg }) => msg === 'rejected connection on client endpoint');
      await until(() => found() !== undefined);
      expect(found()).toMatchObject({ level: 40, remote: '127.0.0.1', reason: expect.stringMatching(reason) });
      return found()!;
    };
    try {
      expect(await get(port, { ca: ours.cert, ...ours.issue('alice') })).toBe(200);
      await refused({}, /^the client presented no certificate$/);
      const wrong = await refused(theirs.issue('mallory'), /not signed by a CA in the trusted CA file/);
      expect(wrong).toMatchObject({ subject: 'CN=mallory', issuer: 'CN=theirs' });
      const past = { start: '20200101000000Z', end: '20210101000000Z' };
      await refused(
        ours.issue('old', past),
        /^the client certificate \(valid until Jan {2}1 00:00:00 2021 GMT\) or a CA/,
      );
      await refused(ours.issue('early', { start: '20900101000000Z', end: '20910101000000Z' }), /is not valid before/);
      await refused(revoked, /^the certificate with serial number [0-9A-F]+ is revoked$/);
      await refused(
        ours.issue('x', { names: 'DNS:strange.example' }),
        /does not match any allowed common name or hostname/,
      );
      await refused(ours.issue('server only', { usage: 'serverAuth' }), /not valid for client authentication/);
      await refused(
        { maxVersion: 'TLSv1.1', minVersion: 'TLSv1', ciphers: 'DEFAULT@SECLEVEL=0' },
        /none of the allowed TLS versions/,
      );
      const plain = connectRaw(port, '127.0.0.1', () => plain.write('GET / HTTP/1.1\r\n\r\n'));
      plain.on('error', () => {});
      await new Promise((resolve) => plain.once('close', resolve));
      await until(() => lines.some(({ reason }) => String(reason).startsWith('the client is not using TLS')));
      // The client aborts the connection because the server certificate does not match this hostname.
      const strange = { ca: ours.cert, servername: 'strange.example', ...ours.issue('alice') };
      expect((await handshake(port, strange)).error).toBe('ERR_TLS_CERT_ALTNAME_INVALID');
      expect(await get(port, { ca: ours.cert, ...ours.issue('bob') })).toBe(200);
    } finally {
      await server.stop();
    }
  });

  it('does not resume sessions, so that every connection is verified', async () => {
    const files = folder();
    const [own, alice] = [ours.issue('server'), ours.issue('alice')];
    const args = ['--cert-file', files.write('cert', own.cert), '--key-file', files.write('key', own.key)];
    const server = await startTlsServer(join(files.path, 'data'), [
      ...args,
      '--trusted-ca-file',
      files.write('ca', ours.cert),
    ]);
    try {
      for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const) {
        let session: Buffer | undefined;
        const { connect } = await import('node:tls');
        const first = connect({ host: '127.0.0.1', port: server.port, ca: ours.cert, maxVersion, ...alice });
        first.on('session', (given) => {
          session = given;
        });
        first.on('secureConnect', () => first.write('GET /version HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n'));
        first.resume();
        await new Promise((resolve) => first.once('close', resolve));
        const again = await handshake(server.port, {
          ca: ours.cert,
          maxVersion,
          ...alice,
          ...(session && { session }),
        });
        expect(again).toMatchObject({ reused: false, error: '' });
        expect(again.bytes).toBeGreaterThan(0);
      }
    } finally {
      await server.stop();
    }
  });

  it('rotates certificates and CAs under load without failing a request', async () => {
    const files = folder();
    const first = ours.issue('server 1');
    const server = await startTlsServer(join(files.path, 'data'), [
      '--cert-file',
      files.write('cert', first.cert),
      '--key-file',
      files.write('key', first.key),
      '--trusted-ca-file',
      files.write('ca', ours.cert),
    ]);
    const { lines, port } = server;
    const oldClient = ours.issue('alice');
    const ca = [ours.cert, theirs.cert];
    let who = oldClient;
    const old = new Client({
      endpoints: [`https://127.0.0.1:${port}`],
      tls: { ca: Buffer.from(ca.join('\n')), cert: Buffer.from(who.cert), key: Buffer.from(who.key) },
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
        expect(await get(port, { ca, ...who })).toBe(200);
        gets++;
      }),
    ];
    const reloads = () => lines.filter(({ msg }) => msg === 'TLS files reloaded').length;
    const rotate = async (change: () => void) => {
      const [before, putsBefore, getsBefore] = [reloads(), puts, gets];
      change();
      await until(() => reloads() > before);
      await until(() => puts > putsBefore + 20 && gets > getsBefore + 10);
    };
    try {
      const second = ours.issue('server 2');
      await rotate(() => {
        files.write('cert', second.cert);
        files.write('key', second.key);
      });
      await rotate(() => files.write('ca', `${ours.cert}${theirs.cert}`));
      who = theirs.issue('alice');
      const third = theirs.issue('server 3');
      await rotate(() => {
        files.write('key', third.key);
        files.write('cert', third.cert);
      });
      await rotate(() => files.write('ca', theirs.cert));
    } finally {
      done = true;
      await Promise.all(load);
      old.close();
    }
    expect(failures).toEqual([]);
    // The rotation is complete: neither side trusts the old CA.
    expect((await handshake(port, { ca, ...oldClient })).bytes).toBe(0);
    expect((await handshake(port, { ca: ours.cert, ...who })).error).not.toBe('');
    expect(await get(port, { ca: theirs.cert, ...who })).toBe(200);
    await server.stop();
  });

  it('takes the username from the certificate only when configured to', async () => {
    const [own, alice] = [ours.issue('server'), ours.issue('alice')];
    for (const nameIsUser of [true, false]) {
      const names: (string | undefined)[] = [];
      const listener = createListener({
        tls: new Tls({ demandCertificate: true, nameIsUser }, { own, ca: [ours.cert] }),
        http2: {
          onStream: (stream) => {
            names.push(stream.commonName);
            answerOk(stream);
          },
        },
        onHttp1: (socket) => names.push(commonNameOf(socket)),
      });
      const { port } = await listener.listen(0, '127.0.0.1');
      const session = http2.connect(`https://127.0.0.1:${port}`, { ca: ours.cert, ...alice });
      session.on('error', () => {});
      session.request({ ':path': '/' }).resume();
      get(port, { ca: ours.cert, ...alice }).catch(() => {});
      await until(() => names.length === 2);
      expect(names).toEqual(nameIsUser ? ['alice', 'alice'] : [undefined, undefined]);
      session.destroy();
      listener.destroy();
    }
  });
});
