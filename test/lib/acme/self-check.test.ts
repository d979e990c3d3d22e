import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer, type RequestListener, type Server } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { ANSWER_BYTES_MAX, type CheckOverrides, checkChallenge } from '../../../lib/acme/self-check.ts';
import { issueCertificate } from '../../../server/transport/tls/issue.ts';
import { freePort } from '../../support/ports.ts';
import { startWildcardDns } from '../../support/wildcard-dns.ts';

const HOST = 'shop.example.com';
const { signal } = new AbortController();

const answerWith =
  (suffix: string): RequestListener =>
  ({ url, headers }, response) => {
    const token = /^\/\.well-known\/acme-challenge\/([\w-]{43})$/.exec(url!)?.[1];
    response.writeHead(headers.host === HOST ? 200 : 421).end(`${token}.thumbprint${suffix}`);
  };
const answer = answerWith('\r\n');
const redirectTo =
  (prefix: string): RequestListener =>
  ({ url }, response) =>
    void response.writeHead(308, { location: prefix + url! }).end();

async function listen(server: Server, port: number, address = '127.0.0.1'): Promise<void> {
  await once(server.listen(port, address), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
}

async function setUp(handler: RequestListener) {
  const [port, httpsPort] = [await freePort(), await freePort()];
  await listen(createServer(handler), port);
  const dns = await startWildcardDns();
  onTestFinished(() => dns.stop());
  const lookUp = vi.fn<(host: string) => Promise<string[]>>().mockRejectedValue(new Error('not found'));
  const defaults = { hostsFile: '/dev/null', nameServers: [dns.address], lookUp, httpsPort };
  const check = (overrides: CheckOverrides = {}, address?: string) =>
    checkChallenge(HOST, 'thumbprint', { signal, port, address }, { ...defaults, ...overrides });
  return { check, dns, lookUp, port, httpsPort };
}

test.for<[string, RequestListener, string | undefined]>([
  ['the answer', answer, undefined],
  ['another answer', answerWith('2'), 'wrong answer from 127.0.0.1'],
  ['a long body', answerWith(' '.repeat(ANSWER_BYTES_MAX)), 'wrong answer from 127.0.0.1'],
  ['an error', (_, response) => void response.writeHead(404).end('secret'), 'status 404 from 127.0.0.1'],
  ['a reset', ({ socket }) => void socket.destroy(), 'connection closed by 127.0.0.1'],
  ['another protocol', ({ socket }) => void socket.end('SSH-2.0\r\n'), 'invalid HTTP response from 127.0.0.1'],
  ['a redirect to another host', redirectTo('https://other.example.com'), 'status 308 from 127.0.0.1'],
  ['a redirect to another port', redirectTo(`https://${HOST}:8443`), 'status 308 from 127.0.0.1'],
  ['a redirect to another path', redirectTo(`https://${HOST}/app`), 'status 308 from 127.0.0.1'],
  ['a redirect to HTTP', redirectTo(`http://${HOST}`), 'status 308 from 127.0.0.1'],
])('judges %s', async ([, handler, reason]) => {
  const { check, lookUp } = await setUp(handler);
  expect(await check()).toBe(reason);
  expect(await check({}, '127.0.0.1')).toBe(reason);
  expect(lookUp).not.toHaveBeenCalled();
});

test('follows a redirect to HTTPS, unless it was given an address', async () => {
  const { check, httpsPort } = await setUp(redirectTo(`https://${HOST}:443`));
  expect(await check()).toBe('connection refused by 127.0.0.1 after a redirect to HTTPS');
  const pair = await issueCertificate({ subject: { CN: 'other' }, usage: ['serverAuth'], validityDays: 1 });
  await listen(createTlsServer(pair, answer), httpsPort);
  expect(await check()).toBeUndefined();
  expect(await check({}, '127.0.0.1')).toBe('status 308 from 127.0.0.1');
});

test('prefers IPv6, and falls back only if it cannot connect', async (context) => {
  const { check, dns, port } = await setUp(answer);
  dns.overrides.set(HOST, ['127.0.0.1', '::1']);
  expect(await check()).toBeUndefined();
  await listen(createServer(answerWith('2')), port, '::1').catch(() => context.skip('IPv6 is unavailable'));
  expect(await check()).toBe('wrong answer from ::1');
});

test('tries two addresses of a family, in a stable order', async () => {
  const { check, dns } = await setUp(answer);
  dns.overrides.set(HOST, ['127.0.0.4', '127.0.0.2', '127.0.0.3']);
  expect(await check()).toBe('connection refused by 127.0.0.3');
});

test('sends nothing to a forbidden address', async () => {
  const handler = vi.fn(answer);
  const { check } = await setUp(handler);
  expect(await check({ isForbidden: () => true })).toBe(
    'the name resolves to 127.0.0.1, a link-local or metadata address',
  );
  expect(handler).not.toHaveBeenCalled();
});

test('asks the system about a name that DNS does not know, one lookup at a time', async () => {
  const { check, dns, lookUp } = await setUp(answer);
  dns.overrides.set(HOST, []);
  expect(await check()).toBe('the name does not resolve');
  let finish!: (addresses: string[]) => void;
  lookUp.mockClear().mockReturnValue(
    new Promise((resolve) => {
      finish = resolve;
    }),
  );
  const first = check();
  await expect.poll(() => lookUp.mock.calls.length, { timeout: 4_000 }).toBe(1);
  const second = await check({ timeoutMs: 100 });
  finish(['127.0.0.1']);
  expect([await first, second]).toEqual([undefined, 'timed out']);
  expect(lookUp).toHaveBeenCalledOnce();
});

test('does not ask the system after a DNS timeout', async () => {
  const { check, lookUp } = await setUp(answer);
  const silent = createSocket('udp4');
  await once(silent.bind(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void silent.close());
  const nameServers = [`127.0.0.1:${silent.address().port}`];
  expect(await check({ nameServers, resolveTimeoutMs: 20 })).toBe('the DNS query timed out');
  expect(lookUp).not.toHaveBeenCalled();
});

test('prefers the hosts file, whatever the name servers do', async () => {
  const { check, dns } = await setUp(answer);
  const directory = await mkdtemp(join(tmpdir(), 'roster-hosts-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const hostsFile = join(directory, 'hosts');
  dns.overrides.set(HOST, ['127.0.0.2']);
  expect(await check({ hostsFile })).toBe('connection refused by 127.0.0.2');
  const others = `127.0.0.3 www.${HOST} # ${HOST}\n# 127.0.0.3 ${HOST}\nnonsense ${HOST}\n`;
  await writeFile(hostsFile, others);
  expect(await check({ hostsFile })).toBe('connection refused by 127.0.0.2');

  await writeFile(hostsFile, `${others} 127.0.0.1\tlb ${HOST.toUpperCase()}\r\n`);
  expect(await check({ hostsFile })).toBeUndefined();
  expect(await check({ hostsFile, isForbidden: () => true })).toContain('a link-local or metadata address');
  const silent = createSocket('udp4');
  await once(silent.bind(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void silent.close());
  expect(await check({ hostsFile, nameServers: [`127.0.0.1:${silent.address().port}`] })).toBeUndefined();
});

test('gives up on a stalled response, and never rejects', async () => {
  const { check, port } = await setUp((_, response) => void response.write('x'));
  expect(await check({ timeoutMs: 50 })).toBe('timed out');
  const target = { address: '127.0.0.1', port };
  expect(await checkChallenge(HOST, 'thumbprint', { ...target, signal: AbortSignal.abort() })).toBe('canceled');
  expect(await checkChallenge('a\nb', 'thumbprint', { ...target, signal })).toContain('ERR_INVALID_CHAR');
});
