import { existsSync } from 'node:fs';
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import http2 from 'node:http2';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { TestProcess } from '../../../e2e/discovery/harness.ts';
import { freePort } from '../../../support/ports.ts';
import { rosterMain } from '../../../support/roster.ts';

let directory: string;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'roster-listen-'));
});
afterAll(() => rm(directory, { recursive: true, force: true }));

const serve = (name: string, args: readonly string[]) =>
  new TestProcess(process.execPath, [
    rosterMain,
    'serve',
    '--name',
    name,
    '--data-dir',
    join(directory, name),
    ...args,
  ]);

type SocketAddress = { path: string } | { host: string; port: number };

/** Returns the `grpc-status` of a Range request over HTTP/2, with or without TLS. */
function fetchGrpcStatus(address: SocketAddress, secure: boolean): Promise<string> {
  const createConnection = () =>
    secure ? connectTls({ ...address, rejectUnauthorized: false, ALPNProtocols: ['h2'] }) : connect(address);
  return new Promise((resolve, reject) => {
    const session = http2.connect('http://localhost', { createConnection });
    session.once('error', reject);
    const headers = {
      ':method': 'POST',
      ':path': '/etcdserverpb.KV/Range',
      'content-type': 'application/grpc',
      te: 'trailers',
    };
    const stream = session.request(headers);
    stream.once('trailers', (trailers) => {
      resolve(String(trailers['grpc-status']));
      session.close();
    });
    stream.resume();
    stream.end(Buffer.from([0, 0, 0, 0, 3, 0x0a, 1, 0x61]));
  });
}

describe('client URLs', () => {
  it('can be Unix sockets, and http:// and https:// can share an address', async () => {
    const port = await freePort();
    const socket = join(directory, 'client.sock');
    const urls = [
      `http://127.0.0.1:${port}`,
      `https://127.0.0.1:${port}`,
      `unix://${socket}`,
      `unixs://${socket}`,
    ].join();
    const args = [
      '--listen-client-urls',
      urls,
      '--advertise-client-urls',
      urls,
      '--listen-peer-urls',
      'http://127.0.0.1:0',
    ];
    const server = serve('shared', [...args, '--auto-tls']);
    try {
      await server.waitForLog('"msg":"serving clients"');
      for (const address of [{ host: '127.0.0.1', port }, { path: socket }]) {
        for (const secure of [false, true]) {
          expect(await fetchGrpcStatus(address, secure), JSON.stringify({ place: address, secure })).toBe('0');
        }
      }
      expect((await fetch(`http://127.0.0.1:${port}/health`)).status).toBe(200);
      const members = await fetch(`http://127.0.0.1:${port}/v3/cluster/member/list`, { method: 'POST', body: '{}' });
      expect(await members.text()).toContain(`"unixs://${socket}"`);
      await server.kill('SIGTERM');
      expect(server.child.exitCode).toBe(0);
      expect(existsSync(socket), 'the socket file remains').toBe(false);
    } finally {
      await server.kill('SIGKILL');
    }
  });

  it('can reuse a stale socket file, but not a socket in use or a regular file', async () => {
    const socket = join(directory, 'left.sock');
    const args = ['--listen-client-urls', `unix://${socket}`, '--advertise-client-urls', `unix://${socket}`];
    const start = (name: string) => serve(name, [...args, '--listen-peer-urls', 'http://127.0.0.1:0']);
    const first = start('first');
    await first.waitForLog('"msg":"serving clients"');
    const second = start('second');
    expect(await second.exited).toBe(1);
    expect(second.stderr).toContain(`cannot listen on unix://${socket}: address already in use`);
    await first.kill('SIGKILL');
    expect(existsSync(socket)).toBe(true);
    const third = start('first');
    await third.waitForLog('"msg":"serving clients"');
    await third.kill('SIGTERM');

    await writeFile(socket, 'notes');
    const fourth = start('first');
    expect(await fourth.exited).toBe(1);
    expect(fourth.stderr).toContain('the file exists and is not a socket');
    await rm(socket);
  });
});

it.each(['unix', 'unixs'])(
  'members connect to each other over %s:// URLs',
  async (scheme) => {
    const names = [`${scheme}-a`, `${scheme}-b`];
    const buildPeerUrl = (name: string) => `${scheme}://${join(directory, `${name}.peer`)}`;
    const cluster = names.map((name) => `${name}=${buildPeerUrl(name)}`).join();
    const members = names.map((name) => {
      const client = `unix://${join(directory, `${name}.client`)}`;
      return serve(name, [
        '--listen-client-urls',
        client,
        '--advertise-client-urls',
        client,
        '--initial-cluster',
        cluster,
        '--listen-peer-urls',
        buildPeerUrl(name),
        '--initial-advertise-peer-urls',
        buildPeerUrl(name),
        '--peer-auto-tls',
      ]);
    });
    try {
      for (const member of members) await member.waitForLog('"msg":"serving clients"');
      for (const name of names)
        expect(await fetchGrpcStatus({ path: join(directory, `${name}.client`) }, false)).toBe('0');
    } finally {
      for (const member of members) await member.kill('SIGTERM');
    }
    expect((await readdir(directory)).filter((name) => /\.(?:peer|client)$/.test(name))).toEqual([]);
  },
  60_000,
);
