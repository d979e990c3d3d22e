import { describe, expect, it } from 'vitest';
import type { RosterError } from '../../../../core/errors.ts';
import type { V2Result } from '../../../../core/v2/node.ts';
import { V2Action } from '../../../../core/wire/stored.ts';
import { BODY_BYTES_MAX, BODY_CHUNKS_MAX } from '../../../../server/api/http/streaming-body.ts';
import { CACHED_CREDENTIALS_MAX, CredentialVerifier, parseBasicAuth } from '../../../../server/api/v2/credentials.ts';
import { FormError, parseForm } from '../../../../server/api/v2/form.ts';
import { formatReadChunks, JSON_CHUNK_CHARS, quoteJson } from '../../../../server/api/v2/json.ts';
import { parseKeyRequest } from '../../../../server/api/v2/key-request.ts';
import { parsePattern, toPatterns } from '../../../../server/api/v2/patterns.ts';
import { V2WatchResponder } from '../../../../server/api/v2/watch-responder.ts';

const clock = { nowMs: 1_000_000, leaseSeconds: () => undefined };

describe('a watch with a slow client', () => {
  const event = (value: string): V2Result => ({
    action: V2Action.values.SET,
    node: { path: '/a', value: Buffer.from(value), dir: false, expiresMs: 0, lease: 0n, modified: 2, created: 2 },
    prevNode: undefined,
    refresh: false,
    index: 2,
    timeMs: 0,
  });

  function openWatch(): { responder: V2WatchResponder; response: Response } {
    let response: Response | undefined;
    const responder = new V2WatchResponder(true, {
      headers: () => ({}),
      clock: () => clock,
      renderError: () => new Response(),
      resolve: (resolved) => {
        response = resolved;
      },
    });
    responder.send({ began: 1 });
    return { responder, response: response! };
  }

  it.each([
    ['events', BODY_CHUNKS_MAX, 'x'],
    ['bytes', 8, 'x'.repeat(BODY_BYTES_MAX / 8)],
  ])('pauses at its limit on buffered %s and resumes once they are read', async (_what, limit, value) => {
    const { responder, response } = openWatch();
    const drained = new Promise<void>((resolve) => {
      responder.onDrain = resolve;
    });
    let sent = 1;
    while (responder.send({ events: [event(value)] })) sent++;
    expect(sent).toBeLessThanOrEqual(limit);
    expect(sent).toBeGreaterThan(limit - 2);
    const reader = response.body!.getReader();
    for (let i = 0; i < sent; i++) await reader.read();
    await drained;
    expect(responder.send({ events: [event('last')] })).toBe(true);
    await reader.cancel();
  });

  it('cancels the watch once when the client disconnects', async () => {
    const { responder, response } = openWatch();
    let [cancelled, over] = [0, 0];
    responder.onCancel = () => cancelled++;
    responder.onClose = () => over++;
    await response.body!.cancel();
    responder.onDisconnect();
    responder.end();
    expect({ cancelled, over }).toEqual({ cancelled: 1, over: 1 });
    expect(responder.send({ events: [event('x')] })).toBe(true);
  });
});

describe('credentials', () => {
  const hash = new Uint8Array([1]);

  function createFixture(): {
    check: CredentialVerifier;
    comparisonCount: () => number;
    users: Map<string, Uint8Array>;
  } {
    let count = 0;
    const users = new Map<string, Uint8Array>();
    const context = {
      machine: { auth: { user: (name: string) => ({ password: users.get(name) ?? hash }) } },
      node: { linearizableRead: (done: () => void) => done() },
      security: {
        gate: { enter: () => true, leave: () => {} },
        passwords: {
          compare: (password: string, _hash: Uint8Array, done: (same: boolean) => void) => {
            count++;
            done(password === 'right');
          },
        },
        onLoginFailed: () => {},
      },
    };
    return { check: new CredentialVerifier(context as never), comparisonCount: () => count, users };
  }

  const verify = (check: CredentialVerifier, user: string, password = 'right') => {
    let result: RosterError | 'fine' | undefined;
    check.check({ user, password }, { remote: 'here', onCancel: () => {} }, (error) => {
      result = error ?? 'fine';
    });
    return result;
  };

  it('are verified against the hash only once until the password changes', () => {
    const { check, comparisonCount, users } = createFixture();
    for (let i = 0; i < 5; i++) expect(verify(check, 'a')).toBe('fine');
    expect(comparisonCount()).toBe(1);
    users.set('a', new Uint8Array([2]));
    expect(verify(check, 'a')).toBe('fine');
    expect(comparisonCount()).toBe(2);
    expect(verify(check, 'a', 'wrong')).toMatchObject({ code: 'AuthFailed' });
    expect(verify(check, 'a', 'wrong')).toMatchObject({ code: 'AuthFailed' });
    expect(comparisonCount()).toBe(4);
    users.set('a', new Uint8Array(0));
    expect(verify(check, 'a')).toMatchObject({ code: 'AuthFailed' });
  });

  it('are cached up to a limit, with LRU eviction', () => {
    const { check, comparisonCount } = createFixture();
    for (let i = 0; i < CACHED_CREDENTIALS_MAX; i++) verify(check, `u${i}`);
    verify(check, 'u0');
    expect(comparisonCount()).toBe(CACHED_CREDENTIALS_MAX);
    verify(check, 'one more');
    verify(check, 'u0');
    expect(comparisonCount()).toBe(CACHED_CREDENTIALS_MAX + 1);
    verify(check, 'u1');
    expect(comparisonCount()).toBe(CACHED_CREDENTIALS_MAX + 2);
  });

  it('are parsed according to RFC 7617', () => {
    const basic = (text: string) => parseBasicAuth(`Basic ${Buffer.from(text).toString('base64')}`);
    expect(basic('user:pass:word')).toEqual({ user: 'user', password: 'pass:word' });
    expect(basic('ä:€')).toEqual({ user: 'ä', password: '€' });
    expect(basic('nocolon')).toBeUndefined();
    for (const header of [undefined, '', 'Basic', 'Bearer x', 'Basic !'])
      expect(parseBasicAuth(header)).toBeUndefined();
  });
});

describe('form fields', () => {
  it('use the first value, prefer the body to the query, and keep bytes unchanged', () => {
    const form = parseForm('a=1&b=query&a=2&empty&%41=x', 'b=body&c=%ff+%2B');
    expect(form).toEqual(
      new Map([
        ['b', 'body'],
        ['c', '\xff +'],
        ['a', '1'],
        ['empty', ''],
        ['A', 'x'],
      ]),
    );
    expect(parseForm('a=%', undefined)).toBeInstanceOf(FormError);
    expect(parseForm('a;b', undefined)).toMatchObject({ text: 'invalid semicolon separator in query' });
  });

  it('have a maximum TTL', () => {
    const request = (ttl: string) => parseKeyRequest('PUT', '/a', new Map([['ttl', ttl]]), 0);
    expect(request('9000000000')).toMatchObject({ kind: 'write', request: { ttl: 9_000_000_000 } });
    expect(request('9000000001')).toMatchObject({ code: 202 });
  });

  it('are rejected if the path is too deep or not valid UTF-8', () => {
    const none = new Map<string, string>();
    expect(parseKeyRequest('GET', '/a'.repeat(500), none, 0)).toMatchObject({ kind: 'read' });
    expect(parseKeyRequest('GET', '/a'.repeat(501), none, 0)).toMatchObject({ code: 209 });
    expect(parseKeyRequest('GET', '/\xff', none, 0)).toMatchObject({ code: 209, cause: 'the key is not valid UTF-8' });
  });
});

describe('response bodies', () => {
  it('are quoted as in Go', () => {
    expect(quoteJson('<a href="x">&\u2028</a>')).toBe('"\\u003ca href=\\"x\\"\\u003e\\u0026\\u2028\\u003c/a\\u003e"');
  });

  it('are produced in chunks for a large tree', () => {
    const nodes = Array.from({ length: 3000 }, (_, i) => ({
      path: `/d/${i}`,
      value: Buffer.from('x'.repeat(100)),
      dir: false,
      expiresMs: 0,
      lease: 0n,
      modified: 5,
      created: 5,
    }));
    const dir = {
      path: '/d',
      value: undefined,
      dir: true,
      expiresMs: 1_060_500,
      lease: 0n,
      modified: 3,
      created: 3,
      nodes,
    };
    const pieces = [...formatReadChunks(dir, clock)];
    expect(pieces.length).toBeGreaterThan(3);
    for (const piece of pieces) expect(piece.length).toBeLessThan(JSON_CHUNK_CHARS + 1000);
    const { node } = JSON.parse(pieces.join('')) as { node: { ttl: number; expiration: string; nodes: object[] } };
    expect(node).toMatchObject({ key: '/d', dir: true, ttl: 61, modifiedIndex: 3, createdIndex: 3 });
    expect(Date.parse(node.expiration)).toBe(1_060_500);
    expect(node.nodes[2999]).toEqual({ key: '/d/2999', value: 'x'.repeat(100), modifiedIndex: 5, createdIndex: 5 });
  });
});

describe('permission patterns', () => {
  it('cover keys and prefixes and omit other ranges', () => {
    expect(parsePattern('/a')).toEqual({ key: '/a', range_end: '' });
    expect(parsePattern('/a*')).toEqual({ key: '/a', range_end: '/b' });
    expect(parsePattern('*')).toEqual({ key: '/', range_end: '0' });
    expect(parsePattern('a*')).toBeUndefined();
    const all = [
      { permType: 2, key: '/b', range_end: '' },
      { permType: 0, key: '/a/', range_end: '/a0' },
      { permType: 1, key: '/c', range_end: '/x' },
    ];
    expect(toPatterns(all)).toEqual({ read: ['/a/*', '/b'], write: ['/b'] });
  });
});
