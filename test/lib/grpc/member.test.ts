import { type ClientHttp2Session, connect } from 'node:http2';
import { connect as connectTcp } from 'node:net';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import * as m from '../../../core/wire/messages.ts';
import { TestMember } from '../../server/api/security/member.ts';

/** Tests the gRPC port of a full member, including its flags. */

describe('gRPC calls to a member', () => {
  let member: TestMember;
  beforeAll(async () => {
    member = await TestMember.start();
  });
  afterAll(() => member.stop());

  const STREAMS = [
    '/etcdserverpb.KV/RangeStream',
    '/etcdserverpb.Maintenance/Snapshot',
    '/v3electionpb.Election/Observe',
    '/grpc.health.v1.Health/Watch',
  ];

  it.each(STREAMS)('%s rejects a call without a message', async (path) => {
    const stream = member.openDuplex(path);
    stream.halfClose();
    expect(await stream.next()).toEqual({
      code: 13,
      text: 'cardinality violation: received no request message from non-client-streaming RPC',
    });
  });

  it.each(['/v3electionpb.Election/Observe', '/grpc.health.v1.Health/Watch'])(
    '%s rejects a second message',
    async (path) => {
      const stream = member.openDuplex(path);
      stream.send({});
      stream.send({});
      let outcome = await stream.next();
      if ('message' in outcome) outcome = await stream.next();
      expect(outcome).toEqual({
        code: 13,
        text: 'cardinality violation: received multiple request messages for non-client-streaming RPC',
      });
    },
  );

  it("the health service lists the server's status", async () => {
    expect(await member.ok<m.HealthListResponse>('/grpc.health.v1.Health/List')).toEqual({
      statuses: [{ key: '', value: { status: 1 } }],
    });
  });

  it('rejects an oversized message as grpc-go does, and an oversized request as etcd does', async () => {
    const put = (bytes: number) =>
      member.callGrpc('/etcdserverpb.KV/Put', {
        ...createDefaultMessage(m.PutRequest),
        key: 'k',
        value: new Uint8Array(bytes),
      });
    const max = 1_572_864 + 512 * 1024;
    // The key field takes 3 bytes, and the value's tag and length take 4.
    expect(await put(max - 7)).toEqual({ code: 3, text: 'etcdserver: request is too large' });
    expect(await put(max - 6)).toEqual({
      code: 8,
      text: `grpc: received message larger than max (${max + 1} vs. ${max})`,
    });
  });
});

describe('keepalive', () => {
  const sessions: ClientHttp2Session[] = [];
  let member: TestMember | undefined;
  afterEach(async () => {
    for (const session of sessions.splice(0)) session.destroy();
    await member?.stop();
    member = undefined;
  });

  async function openSession(...flags: string[]): Promise<ClientHttp2Session> {
    member = await TestMember.start(...flags);
    const connection = connect(member.url);
    connection.on('error', () => {});
    sessions.push(connection);
    await new Promise((resolve) => connection.once('remoteSettings', resolve));
    return connection;
  }
  const sendPings = (session: ClientHttp2Session, count: number) =>
    Promise.all(
      Array.from({ length: count }, () => new Promise<void>((resolve) => void session.ping((_error) => resolve()))),
    );
  const waitForGoaway = (session: ClientHttp2Session) =>
    new Promise<[number, string]>((resolve) =>
      session.once('goaway', (code, _lastId, data) => resolve([code, Buffer.from(data ?? []).toString()])),
    );
  const ENHANCE_YOUR_CALM = 11;

  it('closes the connection with too_many_pings when a client without streams keeps pinging', async () => {
    const client = await openSession();
    const goawayReceived = waitForGoaway(client);
    await sendPings(client, 8);
    expect(await goawayReceived).toEqual([ENHANCE_YOUR_CALM, 'too_many_pings']);
  });

  it('--grpc-keepalive-min-time sets how often a client with an open stream may ping', async () => {
    const client = await openSession('--grpc-keepalive-min-time', '0s');
    let receivedGoaway = false;
    client.on('goaway', () => {
      receivedGoaway = true;
    });
    const stream = client.request({
      ':method': 'POST',
      ':path': '/etcdserverpb.Watch/Watch',
      'content-type': 'application/grpc',
      te: 'trailers',
    });
    stream.on('error', () => {});
    for (let i = 0; i < 20; i++) await sendPings(client, 1);
    expect(receivedGoaway).toBe(false);
    stream.close();
  });

  it('pings an unresponsive client after --grpc-keepalive-interval, and disconnects it after --grpc-keepalive-timeout', async () => {
    member = await TestMember.start('--grpc-keepalive-interval', '1s', '--grpc-keepalive-timeout', '1s');
    const { hostname, port } = new URL(member.url);
    const socket = connectTcp(Number(port), hostname);
    const frames: Buffer[] = [];
    socket.on('data', (bytes: Buffer) => frames.push(bytes));
    const closed = new Promise<void>((resolve) => socket.once('close', () => resolve()));
    socket.write(Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0', 'latin1'));
    await closed;
    // The header of a PING frame: length 8, type 6, no flags, stream 0.
    expect(Buffer.concat(frames).includes(Buffer.of(0, 0, 8, 6, 0, 0, 0, 0, 0))).toBe(true);
  });
});
