import { afterEach, describe, expect, test, vi } from 'vitest';
import { type AcmeErrorKind, CALL_TIMEOUT_MS } from '../../../lib/acme/authority.ts';
import { NONCE_ATTEMPTS_MAX, NONCES_MAX } from '../../../lib/acme/channel.ts';
import { readMacKey } from '../../../lib/acme/external-account.ts';
import { TEXT_LENGTH_MAX } from '../../../lib/acme/problems.ts';
import { AUTHORIZATIONS_MAX, URL_LENGTH_MAX } from '../../../lib/acme/responses.ts';
import type { HttpResponse } from '../../../lib/acme/transport.ts';
import { CA, CREATED, DIRECTORY, inTurn, ORDER, problem, reply, script } from './scripted-authority.ts';

const HOST = 'shop.example.com';
const DATE = 'Tue, 01 Jan 2030 00:00:00 GMT';
const never = (): Promise<HttpResponse> => new Promise(() => {});
const authorization = (status: string, challenge: object) =>
  reply({ status, challenges: [{ type: 'dns-01' }, { type: 'http-01', url: `${CA}/challenge`, ...challenge }] });

afterEach(() => void vi.useRealTimers());

describe('account', () => {
  test('is shared by concurrent calls, which never reuse a nonce', async () => {
    const { client, requests, sentTo } = script();
    await Promise.all([client.createOrder(HOST), client.createOrder(HOST), client.connect()]);
    expect(sentTo('/new-account').map(({ kid }) => kid)).toEqual([undefined]);
    const orders = sentTo('/new-order');
    expect(orders.map(({ kid }) => kid)).toEqual([`${CA}/account`, `${CA}/account`]);
    expect(orders[0]!.nonce).not.toBe(orders[1]!.nonce);
    expect(requests.every(({ headers }) => headers['user-agent'] === 'a/1')).toBe(true);
    await client.connect();
    expect(sentTo('/directory')).toHaveLength(2);
  });

  test.for([
    [undefined, 0],
    [[], 0],
    [['mailto:ops@example.com'], 0],
    [['mailto:old@example.com'], 1],
  ] as const)('with the contact %j is updated %i times', async ([contact, count]) => {
    const account = reply({ status: 'valid', contact }, { location: `${CA}/account` });
    const { client, sentTo } = script({ '/new-account': account, '/account': account });
    await client.connect();
    expect(sentTo('/account')).toHaveLength(count);
  });

  test('has one contact address without header fields', async () => {
    const { client, sentTo } = script({}, { email: 'a,b?c+d@example.com' });
    await client.connect();
    expect(sentTo('/new-account')[0]!.payload).toContain('"mailto:a%2Cb%3Fc+d@example.com"');
  });

  test('is registered again only once per call', async () => {
    const { client, sentTo } = script({ '/new-order': problem(400, 'accountDoesNotExist') });
    await expect(client.createOrder(HOST)).rejects.toMatchObject({ kind: 'rejected' });
    expect([sentTo('/new-account').length, sentTo('/new-order').length]).toEqual([2, 2]);
  });

  test('is found although the key of its external account cannot be read', async () => {
    const externalAccount = { keyId: 'id', readKey: () => readMacKey('/nonexistent') };
    const { client, sentTo } = script({}, { externalAccount });
    await client.connect();
    expect(sentTo('/new-account')[0]!.payload).not.toContain('externalAccountBinding');
  });

  test('names the flags for an external account', async () => {
    const flagged = reply({ ...DIRECTORY, meta: { externalAccountRequired: true } });
    await script({ '/directory': flagged }).client.connect();
    for (const routes of [
      { '/new-account': problem(403, 'externalAccountRequired') },
      { '/new-account': problem(400, 'malformed'), '/directory': flagged },
    ]) {
      await expect(script(routes).client.connect()).rejects.toThrow('requires external account binding');
    }
  });
});

describe('nonces', () => {
  test('come from the error on a retry, a limited number of times', async () => {
    const { client, sentTo } = script({ '/new-order': problem(400, 'badNonce', { 'replay-nonce': 'fresh' }) });
    await expect(client.createOrder(HOST)).rejects.toMatchObject({ kind: 'failed' });
    const [, ...retries] = sentTo('/new-order').map(({ nonce }) => nonce);
    expect(retries).toEqual(Array.from({ length: NONCE_ATTEMPTS_MAX - 1 }, () => 'fresh'));
  });

  test('are ignored if invalid', async () => {
    const { client } = script({ '/nonce': reply('', { 'replay-nonce': 'a=' }) });
    await expect(client.connect()).rejects.toMatchObject({ kind: 'unavailable' });
  });

  test('are kept up to a limit', async () => {
    const { client, sentTo } = script();
    const burst = () => Promise.all(Array.from({ length: NONCES_MAX + 5 }, () => client.createOrder(HOST)));
    await burst();
    const before = sentTo('/nonce').length;
    await burst();
    expect(sentTo('/nonce').length - before).toBe(5);
  });
});

describe('orders', () => {
  test.for<[string, HttpResponse, AcmeErrorKind, number?]>([
    ['a limit', problem(429, 'rateLimited', { 'retry-after': '120' }), 'rate-limited', 120_000],
    [
      'a limit until a date',
      problem(403, 'rateLimited', { date: DATE, 'retry-after': 'Tue, 01 Jan 2030 00:01:00 GMT' }),
      'rate-limited',
      60_000,
    ],
    ['an invalid delay', problem(429, 'rateLimited', { 'retry-after': '-1' }), 'rate-limited'],
    ['an overload', problem(503, 'rateLimited', { 'retry-after': '5' }), 'unavailable', 5_000],
    ['an internal error', problem(500, 'serverInternal', { 'retry-after': '60' }), 'failed', 60_000],
    ['a gateway error', reply('<html>', {}, 502), 'unavailable'],
    ['a redirect', reply('', { location: `${CA}/other` }, 307), 'unavailable'],
    ['a forbidden name', problem(400, 'rejectedIdentifier'), 'rejected'],
    ["another account's certificate", problem(403, 'unauthorized'), 'rejected'],
    ['no location', reply(ORDER), 'unavailable'],
    ['a long location', reply(ORDER, { location: `${CA}/${'a'.repeat(URL_LENGTH_MAX)}` }), 'unavailable'],
    ...Object.entries({
      'no JSON': '{',
      null: 'null',
      'an unknown status': { ...ORDER, status: 'new' },
      'an http URL': { ...ORDER, finalize: 'http://ca.test/finalize' },
      'no certificate': { ...ORDER, status: 'valid' },
      'many authorizations': { ...ORDER, authorizations: Array.from({ length: AUTHORIZATIONS_MAX + 1 }, () => CA) },
    }).map(([name, body]): [string, HttpResponse, AcmeErrorKind] => [
      name,
      reply(body, CREATED.headers),
      'unavailable',
    ]),
  ])('are not repeated after %s', async ([, response, kind, retryAfterMs]) => {
    const { client, sentTo } = script({ '/new-order': response });
    await expect(client.createOrder(HOST, 'id')).rejects.toMatchObject({ name: 'AcmeError', kind, retryAfterMs });
    expect(sentTo('/new-order')).toHaveLength(1);
  });

  test('drop `replaces` if the certificate is already replaced, or the CA lacks the extension', async () => {
    const { client, routes, sentTo } = script({ '/new-order': inTurn(problem(409, 'alreadyReplaced'), CREATED) });
    await client.createOrder(HOST, 'id');
    routes['/directory'] = reply({ ...DIRECTORY, renewalInfo: undefined });
    await client.connect();
    await client.createOrder(HOST, 'id');
    expect(sentTo('/new-order').map(({ payload }) => payload!.includes('replaces'))).toEqual([true, false, false]);
    expect(await client.readRenewalWindow('id')).toBeUndefined();
  });

  test('are never read over http', async () => {
    const { client, requests } = script();
    await expect(client.readOrder('http://ca.test/order')).rejects.toMatchObject({ kind: 'rejected' });
    expect(requests.every(({ url }) => url.startsWith(CA))).toBe(true);
  });

  test.for([
    ['pending', 'pending', ['{}']],
    ['pending', 'processing', []],
    ['valid', 'valid', []],
    ['invalid', 'invalid', []],
  ] as const)('with a %s authorization and a %s challenge send %j', async ([status, challenge, payloads]) => {
    const { client, sentTo } = script({
      '/authz': authorization(status, { status: challenge }),
      '/challenge': reply({}, { 'retry-after': '2' }),
    });
    const { retryAfterMs } = await client.requestValidation(await client.createOrder(HOST), 'http-01');
    expect(retryAfterMs).toBe(payloads.length === 0 ? undefined : 2_000);
    expect(sentTo('/authz')[0]!.payload).toBe('');
    expect(sentTo('/challenge').map(({ payload }) => payload)).toEqual(payloads);
  });

  test('tolerate a validation in progress, but need an HTTP challenge', async () => {
    const { client, routes } = script({
      '/authz': authorization('pending', { status: 'pending' }),
      '/challenge': problem(409, 'conflict'),
    });
    const order = await client.createOrder(HOST);
    await client.requestValidation(order, 'http-01');
    routes['/authz'] = reply({ status: 'pending', challenges: [null] });
    await expect(client.requestValidation(order, 'http-01')).rejects.toThrow('no HTTP-01 challenge');
  });

  test('tolerate a validation that has just ended', async () => {
    const { client } = script({
      '/authz': inTurn(authorization('pending', { status: 'pending' }), authorization('invalid', {})),
      '/challenge': problem(400, 'malformed'),
    });
    await expect(client.requestValidation(await client.createOrder(HOST), 'http-01')).resolves.toEqual({});
  });

  test.for<[unknown, HttpResponse, string]>([
    [{ detail: 'a\u001b\n\u202eb', subproblems: [{ detail: 'CAA' }] }, reply(''), 'a b; CAA'],
    [{ detail: 'x'.repeat(TEXT_LENGTH_MAX + 1) }, reply(''), `${'x'.repeat(TEXT_LENGTH_MAX - 3)}...`],
    [undefined, authorization('invalid', { error: { detail: 'refused' } }), 'refused'],
    [{ detail: 5 }, authorization('expired', {}), 'the authorization is expired'],
    [undefined, reply('', {}, 404), 'cannot read the authorization: the CA responded with status 404'],
  ])('say why they are invalid (%#)', async ([error, authz, expected]) => {
    const { client } = script({ '/order': reply({ ...ORDER, status: 'invalid', error }), '/authz': authz });
    expect(await client.readOrder(`${CA}/order`)).toMatchObject({ status: 'invalid', error: expected });
  });

  test('yield nothing but certificates', async () => {
    const block = (label: string) => `-----BEGIN ${label}-----\nAAAA\n-----END ${label}-----\n`;
    const chain = block('CERTIFICATE').repeat(2);
    const bodies = [chain, chain + block('PRIVATE KEY'), chain.slice(0, -10), '<html>'];
    const { client } = script({ '/chain': inTurn(...bodies.map((body) => reply(body))) });
    expect(await client.downloadCertificate(`${CA}/chain`)).toBe(chain);
    for (const _ of bodies.slice(1)) await expect(client.downloadCertificate(`${CA}/chain`)).rejects.toThrow('PEM');
  });
});

describe('renewal windows', () => {
  const [start, end] = ['2030-01-01T00:00:00Z', '2030-01-02T01:00:00.123456789+01:00'];

  test('are read without a signature', async () => {
    const { client, sentTo } = script({
      '/renewal/id': reply({ suggestedWindow: { start, end } }, { 'retry-after': '21600' }),
    });
    const startMs = Date.parse(DATE);
    const expected = { startMs, endMs: startMs + 86_400_123, retryAfterMs: 21_600_000, certificateId: 'id' };
    expect(await client.readRenewalWindow('id')).toEqual(expected);
    expect(sentTo('/renewal/id')[0]!.method).toBe('GET');
  });

  test.for([
    reply({ suggestedWindow: { start, end: start } }),
    reply({ suggestedWindow: { start: end, end: start } }),
    reply({ suggestedWindow: { start: '1', end } }),
    reply('<html>'),
    problem(404, 'malformed'),
  ])('are undefined for $body', async (response) => {
    expect(await script({ '/renewal/id': response }).client.readRenewalWindow('id')).toBeUndefined();
  });

  test('are not mistaken for missing during an outage', async () => {
    const { client } = script({ '/renewal/id': reply('', {}, 503) });
    await expect(client.readRenewalWindow('id')).rejects.toMatchObject({ kind: 'unavailable' });
  });
});

describe('time', () => {
  test("follows the CA's clock, but not its rounding, a cache or the local clock", async () => {
    vi.useFakeTimers();
    const { client, routes } = script();
    const connectAt = async (headers: HttpResponse['headers']): Promise<number> => {
      routes['/directory'] = reply(DIRECTORY, headers);
      await client.connect();
      return client.nowMs() - Date.parse(DATE);
    };
    expect(client.nowMs()).toBe(Date.now());
    expect(await connectAt({ date: DATE })).toBe(0);
    vi.advanceTimersByTime(900);
    vi.setSystemTime(0);
    expect(await connectAt({ date: DATE })).toBe(900);
    expect(await connectAt({ date: 'Tue, 01 Jan 2030 00:01:00 GMT' })).toBe(60_000);
    expect(await connectAt({ date: DATE, age: '60' })).toBe(60_000);
    expect(await connectAt({ date: '1' })).toBe(60_000);
    expect(await connectAt({ date: DATE })).toBe(0);
  });

  test('limits a call, and aborts its request', async () => {
    vi.useFakeTimers();
    const { client, sentTo } = script({ '/new-order': never });
    const result = client.createOrder(HOST).catch((error: unknown) => error);
    await vi.advanceTimersByTimeAsync(CALL_TIMEOUT_MS);
    expect(await result).toMatchObject({ kind: 'unavailable', message: 'the CA did not respond within 30s' });
    expect(sentTo('/new-order').map(({ signal }) => signal.aborted)).toEqual([true]);
    expect(vi.getTimerCount()).toBe(0);
  });

  test('the signal ends current and later calls', async () => {
    const controller = new AbortController();
    const { client, requests } = script({ '/directory': never }, { signal: controller.signal });
    const pending = client.createOrder(HOST);
    controller.abort();
    await expect(pending).rejects.toMatchObject({ kind: 'unavailable' });
    await expect(client.connect()).rejects.toThrow('canceled');
    expect(requests).toHaveLength(1);
  });
});
