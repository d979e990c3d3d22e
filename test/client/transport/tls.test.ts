import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createSecureServer, type ServerHttp2Stream } from 'node:http2';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import nodeTls from 'node:tls';
import * as grpc from '@grpc/grpc-js';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { Client, type ClientOptions } from '../../../client/etcd/client.ts';
import { issueCertificate } from '../../../server/transport/tls/issue.ts';

// Test-only key and certificate, valid for 127.0.0.1 from 2020 to 2120. They protect nothing.
const key = `-----BEGIN PRIVATE KEY-----
MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgaxw6Y4j0fXklhoLp
e3rugj9BYOyWiiCK56aZ7qCzD/uhRANCAATE64wb9t9yBTqwxxJlJ74i/u/HroyQ
cpwMz8LDq23UEgOTEIxL4HpyzK5Z92alVSAD/DIazpYBJrp9HgpCdHJA
-----END PRIVATE KEY-----`;
const cert = `-----BEGIN CERTIFICATE-----
MIIBazCCARGgAwIBAgIBATAKBggqhkjOPQQDAjAWMRQwEgYDVQQDDAtyb3N0ZXIg
dGVzdDAgFw0yMDAxMDEwMDAwMDBaGA8yMTIwMDEwMTAwMDAwMFowFjEUMBIGA1UE
AwwLcm9zdGVyIHRlc3QwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNCAATE64wb9t9y
BTqwxxJlJ74i/u/HroyQcpwMz8LDq23UEgOTEIxL4HpyzK5Z92alVSAD/DIazpYB
Jrp9HgpCdHJAo04wTDAaBgNVHREEEzARhwR/AAABgglsb2NhbGhvc3QwDwYDVR0T
AQH/BAUwAwEB/zAdBgNVHQ4EFgQU0mlPGgf3p/vZ2w/mqSeRlcH4XBgwCgYIKoZI
zj0EAwIDSAAwRQIgZUQraZ8okNrVr7jTTQow1oSv/MogohdOcpv4/9jF9Q4CIQDC
wCJcsXSY3Dn54dCD5TYel2CU08kCq3NvDFmtgx4mMg==
-----END CERTIFICATE-----`;

// Uses the same key but is not valid for the IP address 127.0.0.1. It covers the IP address 127.0.0.2 and the DNS names
// `localhost`, `127.0.0.1` and `ip-address.invalid`.
const mismatchedCert = `-----BEGIN CERTIFICATE-----
MIIBhjCCASygAwIBAgIBAjAKBggqhkjOPQQDAjAUMRIwEAYDVQQDDAkxMjcuMC4w
LjEwIBcNMjAwMTAxMDAwMDAwWhgPMjEyMDAxMDEwMDAwMDBaMBQxEjAQBgNVBAMM
CTEyNy4wLjAuMTBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABMTrjBv233IFOrDH
EmUnviL+78eujJBynAzPwsOrbdQSA5MQjEvgenLMrln3ZqVVIAP8MhrOlgEmun0e
CkJ0ckCjbTBrMDkGA1UdEQQyMDCCCTEyNy4wLjAuMYIJbG9jYWxob3N0ghJpcC1h
ZGRyZXNzLmludmFsaWSHBH8AAAIwDwYDVR0TAQH/BAUwAwEB/zAdBgNVHQ4EFgQU
0mlPGgf3p/vZ2w/mqSeRlcH4XBgwCgYIKoZIzj0EAwIDSAAwRQIhAKTLGloTqXMi
3C5Zc0WRqin2KTFnEgy5cUVzwHJJGu3TAiAkY5Xxn/6hP3wLBukPPiaY7WTDFoTe
3PKDqef6xiVTXw==
-----END CERTIFICATE-----`;

const identity = (bytes: Buffer): Buffer => bytes;

const servers: grpc.Server[] = [];
afterAll(() => {
  for (const server of servers) server.forceShutdown();
});
/** The `:authority` of every request, in order. */
const authorities: string[] = [];

/**
 * Starts a server that presents `certificate` and requires the client certificate `cert`. An empty `certificate`
 * disables TLS. Resolves with the port.
 */
async function serve(certificate: string, address = '127.0.0.1:0'): Promise<number> {
  const server = new grpc.Server();
  servers.push(server);
  server.addService(
    {
      Range: {
        path: '/etcdserverpb.KV/Range',
        requestStream: false,
        responseStream: false,
        requestSerialize: identity,
        requestDeserialize: identity,
        responseSerialize: identity,
        responseDeserialize: identity,
      },
    },
    {
      Range: (call: grpc.ServerUnaryCall<Buffer, Buffer>, done: grpc.sendUnaryData<Buffer>) => {
        authorities.push(call.getHost());
        done(null, Buffer.alloc(0));
      },
    },
  );
  const pair = { private_key: Buffer.from(key), cert_chain: Buffer.from(certificate) };
  const credentials =
    certificate === ''
      ? grpc.ServerCredentials.createInsecure()
      : grpc.ServerCredentials.createSsl(Buffer.from(cert), [pair], true);
  return new Promise<number>((resolve, reject) => {
    server.bindAsync(address, credentials, (error, bound) => (error === null ? resolve(bound) : reject(error)));
  });
}

async function get(endpoint: string, tls?: ClientOptions['tls']): Promise<unknown> {
  const client = new Client({ endpoints: [endpoint], dialTimeoutMs: 2_000, ...(tls && { tls }) });
  try {
    return await client.get('a').catch((error: unknown) => String(error));
  } finally {
    client.close();
  }
}

describe('TLS', () => {
  let port = 0;
  let mismatchedPort = 0;
  beforeAll(async () => {
    port = await serve(cert);
    mismatchedPort = await serve(mismatchedCert);
  });
  it('is used with client certificates for https:// and, if configured, for host:port', async () => {
    expect(await get(`https://127.0.0.1:${port}`, { ca: cert, cert, key })).toBeUndefined();
    expect(await get(`127.0.0.1:${port}`, { ca: Buffer.from(cert), cert, key })).toBeUndefined();
  });

  it('rejects a server certificate from an untrusted CA and reports why', async () => {
    expect(await get(`https://127.0.0.1:${port}`)).toMatch(/self-signed certificate/);
  });

  it.for([
    ['has expired', -3],
    ['is not yet valid', 2],
  ] as const)("gives the dates and this host's time if the certificate %s", async ([problem, days]) => {
    const issuedMs = Date.now() + days * 86_400_000;
    const issued = await issueCertificate({ subject: { CN: 'a' }, usage: 'ca', validityDays: 1 }, undefined, issuedMs);
    const server = nodeTls.createServer(issued).listen(0, '127.0.0.1');
    onTestFinished(() => void server.close());
    await once(server, 'listening');
    const { validFrom, validTo } = new X509Certificate(issued.cert);
    expect(await get(`https://127.0.0.1:${(server.address() as AddressInfo).port}`, { ca: issued.cert })).toMatch(
      `certificate ${problem} (it is valid from ${validFrom} to ${validTo}; check this host's clock, which says 2`,
    );
  });

  it('sends the endpoint as :authority for both IP addresses and hostnames', async () => {
    authorities.length = 0;
    expect(await get(`https://127.0.0.1:${port}`, { ca: cert, cert, key })).toBeUndefined();
    expect(await get(`https://localhost:${port}`, { ca: cert, cert, key })).toBeUndefined();
    expect(authorities).toEqual([`127.0.0.1:${port}`, `localhost:${port}`]);
  });

  it('rejects a certificate that does not cover the IP address, regardless of its DNS names', async () => {
    const known = new X509Certificate(mismatchedCert);
    expect({ name: known.checkHost('localhost'), address: known.checkIP('127.0.0.2') }).toEqual({
      name: 'localhost',
      address: '127.0.0.2',
    });
    const tls = { ca: mismatchedCert, cert, key };
    expect(await get(`https://127.0.0.1:${mismatchedPort}`, tls)).toMatch(/IP: 127\.0\.0\.1 is not in the cert's list/);
    // The same certificate is valid for localhost.
    expect(await get(`https://localhost:${mismatchedPort}`, tls)).toBeUndefined();
  });

  it('explains the failure when only one side uses TLS', async () => {
    const plain = await serve('');
    expect(await get(`http://127.0.0.1:${port}`, { ca: cert, cert, key })).toBe(
      `RosterError: http://127.0.0.1:${port}: the server expects TLS on this port, but the client connected without TLS`,
    );
    expect(await get(`https://127.0.0.1:${plain}`, { ca: cert })).toBe(
      `RosterError: https://127.0.0.1:${plain}: the server does not use TLS on this port`,
    );
    expect(await get(`http://127.0.0.1:${plain}`, { ca: cert, cert, key })).toBeUndefined();
  });
});

describe('a Unix socket', () => {
  const directory = mkdtempSync(join(tmpdir(), 'roster-socket-'));
  afterAll(() => rmSync(directory, { recursive: true }));

  it('can be an endpoint, with and without TLS', async () => {
    const [plain, secure] = [join(directory, 'plain.sock'), join(directory, 'secure.sock')];
    await serve('', `unix:${plain}`);
    await serve(cert, `unix:${secure}`);
    expect(await get(`unix://${plain}`)).toBeUndefined();
    expect(await get(`unix:${plain}`)).toBeUndefined();
    expect(await get(`unixs://${secure}`, { ca: cert, cert, key })).toBeUndefined();
    expect(await get(`unix://${secure}`)).toMatch(/expects TLS/);
    expect(await get(`unix://${directory}/none.sock`)).toMatch(/none\.sock: connect ENOENT/);
  });
});

it('waits for a queued handshake unless a dial timeout is set, even if the server only supports X25519', async () => {
  const server = createSecureServer({ key, cert, ecdhCurve: 'X25519' }).on('stream', (stream: ServerHttp2Stream) => {
    const headers = { 'content-type': 'application/grpc', 'grpc-status': 3, 'grpc-message': 'answered' };
    stream.on('error', () => {}).respond(headers, { endStream: true });
  });
  const queued: Socket[] = [];
  const listener = createServer({ pauseOnConnect: true }, (socket) => queued.push(socket.on('error', () => {})));
  await once(listener.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void listener.close());
  const call = (options: Partial<ClientOptions>) => {
    const endpoints = [`127.0.0.1:${(listener.address() as AddressInfo).port}`];
    const client = new Client({ endpoints, tls: { ca: cert }, timeoutMs: 60_000, ...options });
    onTestFinished(() => client.close());
    return client.get('a').catch((error: Error) => error.message);
  };
  const waitingCall = call({});
  expect(await call({ dialTimeoutMs: 2_500 })).toContain('no response');
  for (const socket of queued) server.emit('connection', socket);
  expect(await waitingCall).toBe('answered');
  expect(queued).toHaveLength(2);
});
