import { request } from 'node:http';
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { computeJsonLimit } from '../../../../server/api/gateway/gateway.ts';
import { DISCARDED_BYTES_MAX } from '../../../../server/api/http/request-body.ts';
import { TestMember } from '../security/member.ts';

/** Oversized bodies from clients that send the entire request before reading the response. */

let member: TestMember;
beforeAll(async () => {
  member = await TestMember.start('--max-request-bytes', '10000', '--enable-v2');
});
afterAll(() => member.stop());

const FORM_HEADER = 'Content-Type: application/x-www-form-urlencoded';
const CHUNK = Buffer.alloc(64 * 1024, 'x');

/**
 * Writes the body slowly, then reads the response. The upload takes longer than a server would normally keep the
 * connection open after responding.
 */
async function sendSlowly(head: string[], chunked: boolean, bytes: number): Promise<string> {
  const { hostname, port } = new URL(member.url);
  const socket = connect({ host: hostname, port: Number(port) });
  socket.pause();
  const failed = new Promise<never>((_, reject) => socket.once('error', reject));
  const write = (data: Buffer | string) =>
    Promise.race([failed, new Promise<void>((resolve) => socket.write(data, () => resolve()))]);
  const framing = chunked ? 'Transfer-Encoding: chunked' : `Content-Length: ${bytes}`;
  await write([...head, 'Host: a', 'Connection: close', framing, '', ''].join('\r\n'));
  for (let sent = 0; sent < bytes; sent += CHUNK.length) {
    if (chunked) await write(`${CHUNK.length.toString(16)}\r\n`);
    await write(CHUNK);
    if (chunked) await write('\r\n');
    if (sent % (512 * 1024) === 0) await sleep(300);
  }
  if (chunked) await write('0\r\n\r\n');
  let text = '';
  socket.setEncoding('latin1').on('data', (data: string) => {
    text += data;
  });
  socket.resume();
  await Promise.race([failed, new Promise((resolve) => socket.once('end', resolve))]);
  socket.destroy();
  return text;
}

describe.each([
  ['with Content-Length', false],
  ['in chunks', true],
])('an oversized body sent %s', (_, chunked) => {
  const bytes = 2 * 1024 * 1024;
  it('is rejected with an explanation after the upload completes', async () => {
    expect(await sendSlowly(['PUT /v2/keys/a HTTP/1.1', FORM_HEADER], chunked, bytes)).toContain(
      'http: POST too large',
    );
    expect(await sendSlowly(['POST /v3/kv/put HTTP/1.1'], chunked, bytes)).toMatch(
      /request body larger than max \(2097152 vs/,
    );
  });
});

describe('an unbounded body', () => {
  it('is rejected once it exceeds the discard limit', async () => {
    const limit = DISCARDED_BYTES_MAX + computeJsonLimit(10_000);
    const [status, connection] = await new Promise<unknown[]>((resolve, reject) => {
      const upload = request(`${member.url}/v3/kv/put`, { method: 'POST', agent: false }, (response) => {
        resolve([response.statusCode, response.headers.connection]);
        upload.destroy();
      });
      upload.once('error', reject);
      upload.write(Buffer.alloc(limit + 1, 'x'));
    });
    expect({ status, connection }).toEqual({ status: 429, connection: 'close' });
  });
});
