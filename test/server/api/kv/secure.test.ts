import { connect } from 'node:http2';
import { request } from 'node:https';
import { expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { pem } from '../../member/peer/certificates.ts';
import { writeCertificateFiles } from '../security/certificate-files.ts';
import { TestMember } from '../security/member.ts';
import { send } from './http-requests.ts';

/** Client certificate authentication for `/kv` over TLS with HTTP/1.1, HTTP/2 and WebSocket. */

const AUTH = '/etcdserverpb.Auth/';

interface HttpResult {
  status: number;
  text: string;
}

function requestHttp1(url: string, path: string, tls: object): Promise<HttpResult> {
  return new Promise((resolve, reject) => {
    const { hostname, port } = new URL(url);
    const outgoing = request({ hostname, port, path, agent: false, ...tls }, (response) => {
      let text = '';
      response.setEncoding('utf8').on('data', (part: string) => {
        text += part;
      });
      response.on('end', () => resolve({ status: response.statusCode!, text }));
    });
    outgoing.on('error', reject).end();
  });
}

/** If `linesMax` is given, closes the stream as soon as more than that many lines have arrived. */
function requestHttp2(
  url: string,
  path: string,
  tls: object,
  linesMax = Number.POSITIVE_INFINITY,
  body?: string,
): Promise<HttpResult> {
  return new Promise((resolve, reject) => {
    const session = connect(url, tls);
    session.on('error', reject);
    const stream = session.request({ ':path': path, ':method': body === undefined ? 'GET' : 'PUT' });
    let [status, text] = [0, ''];
    const end = () => {
      resolve({ status, text });
      session.destroy();
    };
    stream.on('response', (headers) => {
      status = headers[':status']!;
    });
    stream.setEncoding('utf8').on('data', (part: string) => {
      text += part;
      if (text.split('\n').length > linesMax) end();
    });
    stream.on('end', end).on('error', reject);
    stream.end(body);
  });
}

it('authenticates by client certificate over every protocol except for cross-origin pages, and prefers explicit credentials', async () => {
  const files = await writeCertificateFiles();
  const plain = await TestMember.start();
  let member = plain;
  try {
    for (const key of ['secret', 'a/../b']) {
      await send(plain.url, `/kv/${key}`, { method: 'PUT', body: key });
    }
    await plain.ok(`${AUTH}UserAdd`, { name: 'root', password: 'p' });
    await plain.ok(`${AUTH}RoleAdd`, { name: 'root' });
    await plain.ok(`${AUTH}UserGrantRole`, { user: 'root', role: 'root' });
    await plain.ok(`${AUTH}UserAdd`, { name: 'guest', options: { no_password: true } });
    await plain.ok(`${AUTH}UserGrantRole`, { user: 'guest', role: 'root' });
    await plain.ok(`${AUTH}AuthEnable`);
    await plain.pause();
    member = new TestMember(plain.directory, [...files.flags, '--cors', 'https://page.test']);
    await member.start('https');
    const { url } = member;
    const guest = { ca: pem.ca, ...pem.guest };
    const stranger = { ca: pem.ca, ...pem.member };
    for (const sendRequest of [requestHttp1, requestHttp2]) {
      expect(await sendRequest(url, '/kv/secret', guest)).toEqual({ status: 200, text: 'secret' });
      expect((await sendRequest(url, '/kv/secret', stranger)).status).toBe(403);
      expect(await sendRequest(url, '/kv/?count', guest)).toMatchObject({ text: '{"count":2,"revision":3}\n' });
      // The server uses the path as sent and does not resolve `..`.
      expect((await sendRequest(url, '/kv/a/../b', guest)).text).toBe('a/../b');
    }
    expect((await requestHttp2(url, '/kv/put', guest, undefined, 'x'.repeat(100_000))).status).toBe(200);
    expect((await requestHttp2(url, '/kv/put', guest)).text).toHaveLength(100_000);
    const watch = await requestHttp2(url, '/kv/secret?watch&rev=1', guest, 2);
    expect(watch.text.split('\n')[1]).toContain('"value":"secret"');

    const readFirstMessage = (tls: object, headers: Record<string, string> = {}) =>
      new Promise((resolve, reject) => {
        const socket = new WebSocket(`${url.replace('https', 'wss')}/kv/secret?watch`, { ...tls, headers });
        socket.once('message', (data: Buffer) => {
          const { type, code } = JSON.parse(data.toString()) as { type?: string; code?: string };
          resolve(type ?? code);
          socket.terminate();
        });
        socket.on('error', reject);
      });
    expect(await readFirstMessage(guest)).toBe('watching');
    expect(await readFirstMessage(guest, { Origin: url })).toBe('watching');
    expect(await readFirstMessage(guest, { Origin: 'https://page.test' })).toBe('UserEmpty');
    const basic = { Authorization: `Basic ${Buffer.from('root:p').toString('base64')}` };
    expect(await readFirstMessage(stranger, basic)).toBe('watching');
  } finally {
    await member.stop();
    await files.remove();
  }
});
