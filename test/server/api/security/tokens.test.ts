import { createSecretKey, generateKeyPairSync, type KeyObject } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { SignJWT } from 'jose';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import type { RosterError } from '../../../../core/errors.ts';
import { checkSecretStrength, loadAuthTokenConfig } from '../../../../server/api/security/auth-token.ts';
import { CACHED_TOKENS_MAX, type JwtOptions, JwtTokens } from '../../../../server/api/security/jwt-tokens.ts';
import { SimpleTokens, TOKENS_PER_ENTRY_MAX } from '../../../../server/api/security/simple-tokens.ts';
import type { KnownUser, Tokens } from '../../../../server/api/security/tokens.ts';
import { bytes } from '../../../core/apply/harness.ts';
import { RpcHarness } from '../rpc/harness.ts';

const TTL_SECONDS = 300;

/**
 * Creates one node with two members' token services. Each service learns about tokens used on the other only through
 * the log.
 */
function createFixture() {
  const r = new RpcHarness();
  const { machine, node } = r.context;
  const clock = { nowMs: () => r.nowMs };
  const propose = (request: object) => {
    let result: object | undefined;
    node.propose(request, (response) => {
      result = response;
    });
    r.settle();
    return result!;
  };
  for (const name of ['root', 'u']) propose({ auth_user_add: { name, password_hash: bytes('x'), no_password: false } });
  propose({ auth_user_grant_role: { user: 'root', role: 'root' } });
  propose({ auth_enable: {} });
  const make = () => new SimpleTokens({ node, machine, ttlSeconds: TTL_SECONDS, clock });
  const [a, b] = [make(), make()];
  return {
    r,
    auth: machine.auth,
    a,
    b,
    make,
    issue(service: Tokens, revision = machine.auth.revision): string | RosterError {
      let token: string | RosterError | undefined;
      service.issue('u', revision, (result) => {
        token = result;
      });
      r.settle();
      return token!;
    },
    use(service: Tokens, token: string): string | undefined {
      let found: KnownUser | undefined;
      service.identify(token, (identity) => {
        found = identity;
      });
      r.settle();
      return found?.user;
    },
    /** Advances the clock and runs both members' periodic work once per second. */
    pass(seconds: number, onSecond: () => void = () => {}) {
      for (let i = 0; i < seconds; i++) {
        r.nowMs += 1000;
        a.tick();
        b.tick();
        r.settle();
        onSecond();
      }
    },
  };
}

describe('simple tokens', () => {
  it("use etcd's format and are valid on every member", () => {
    const { a, b, issue, use } = createFixture();
    const token = issue(a) as string;
    expect(token).toMatch(/^[A-Za-z]{16}\.\d+$/);
    expect(issue(a)).not.toBe(token);
    expect([use(a, token), use(b, token)]).toEqual(['u', 'u']);
  });

  it('can be revoked on every member', () => {
    const { r, a, b, issue, use } = createFixture();
    const [revoked, other] = [issue(a) as string, issue(a) as string];
    b.end(revoked, () => {});
    r.settle();
    expect([use(a, revoked), use(b, revoked), use(a, other)]).toEqual([undefined, undefined, 'u']);
  });

  it('expire when no member has used them for their TTL', () => {
    const { a, b, auth, issue, use, pass } = createFixture();
    const token = issue(a) as string;
    pass(TTL_SECONDS - 1);
    expect(use(b, token)).toBe('u');
    pass(TTL_SECONDS - 1, () => use(a, token));
    expect({ use: use(b, token), tokensCount: auth.tokens.size }).toEqual({ use: 'u', tokensCount: 1 });
    pass(2 * TTL_SECONDS);
    expect([use(a, token), use(b, token)]).toEqual([undefined, undefined]);
    expect(auth.tokens.size, 'the leader has removed it').toBe(0);
  });

  it('stay valid after a restart', () => {
    const { a, make, issue, use, pass } = createFixture();
    const token = issue(a) as string;
    pass(TTL_SECONDS - 1);
    expect(use(make(), token)).toBe('u');
  });

  it('are renewed in batches to limit log entries', () => {
    const { r, a, auth, issue, use, pass } = createFixture();
    const tokens = Array.from({ length: 5 }, () => issue(a) as string);
    const before = r.context.machine.appliedIndex;
    pass(TTL_SECONDS, () => {
      for (const token of tokens) use(a, token);
    });
    expect(r.context.machine.appliedIndex - before).toBeLessThanOrEqual(4);
    expect(auth.tokens.size).toBe(5);
    expect(TOKENS_PER_ENTRY_MAX).toBeGreaterThan(5);
  });

  it('are not issued if auth has changed since the password check', () => {
    const { a, auth, issue } = createFixture();
    expect(issue(a, auth.revision - 1)).toMatchObject({ code: 'AuthOldRevision' });
    expect(auth.tokens.size).toBe(0);
  });

  it('are invalid if altered', () => {
    const { a, issue, use } = createFixture();
    const token = issue(a) as string;
    const [secret, index] = token.split('.') as [string, string];
    for (const other of [
      '',
      `${token} `,
      `${token}0`,
      `${secret}.0${index}`,
      secret,
      `.${index}`,
      token.toUpperCase(),
      'x'.repeat(1e5),
    ]) {
      expect(use(a, other), other.slice(0, 40)).toBeUndefined();
    }
  });

  it('are checked after a read index if the member has not yet applied their index', () => {
    const { r, a, use } = createFixture();
    const reads = vi.spyOn(r.node, 'linearizableRead');
    expect(use(a, 'abcdefghijklmnop.1')).toBeUndefined();
    expect(reads).not.toHaveBeenCalled();
    expect(use(a, `abcdefghijklmnop.${r.context.machine.appliedIndex + 1}`)).toBeUndefined();
    expect(reads).toHaveBeenCalledTimes(1);
  });
});

let directory: string;
const files: Record<string, string> = {};
let rsa: { publicKey: KeyObject; privateKey: KeyObject };

beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'roster-jwt-'));
  const save = (name: string, content: string | Buffer) => {
    files[name] = join(directory, name);
    writeFileSync(files[name], content);
  };
  const saveKeyPair = (name: string, keys: { publicKey: KeyObject; privateKey: KeyObject }) => {
    save(`${name}.pub`, keys.publicKey.export({ type: 'spki', format: 'pem' }));
    save(name, keys.privateKey.export({ type: 'pkcs8', format: 'pem' }));
    return keys;
  };
  rsa = saveKeyPair('rsa', generateKeyPairSync('rsa', { modulusLength: 2048 }));
  saveKeyPair('p256', generateKeyPairSync('ec', { namedCurve: 'prime256v1' }));
  saveKeyPair('p384', generateKeyPairSync('ec', { namedCurve: 'secp384r1' }));
  saveKeyPair('p521', generateKeyPairSync('ec', { namedCurve: 'secp521r1' }));
  saveKeyPair('ed', generateKeyPairSync('ed25519'));
  save('secret', Buffer.alloc(64, 's'));
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

const parseJwtOptions = (options: string) => loadAuthTokenConfig(`jwt,${options}`) as JwtOptions;
const issueToken = (tokens: Tokens, revision = 3) =>
  new Promise<string | RosterError>((resolve) => {
    tokens.issue('u', revision, resolve);
  });
const identifyUser = (tokens: Tokens, token: string) =>
  new Promise<KnownUser | undefined>((resolve) => {
    tokens.identify(token, resolve);
  });

describe('JSON Web Tokens', () => {
  it.each(
    ['RS256', 'RS384', 'RS512', 'PS256', 'PS384', 'PS512']
      .map((method) => [method, 'rsa'])
      .concat([
        ['ES256', 'p256'],
        ['ES384', 'p384'],
        ['ES512', 'p521'],
        ['EdDSA', 'ed'],
        ['HS256', 'secret'],
        ['HS384', 'secret'],
        ['HS512', 'secret'],
      ]),
  )('are signed and verified with method %s and key %s', async (method, key) => {
    const options = parseJwtOptions(`sign-method=${method},priv-key=${files[key!]!}`);
    expect(options.ttlSeconds).toBe(300);
    const tokens = new JwtTokens(options);
    const token = (await issueToken(tokens)) as string;
    expect(await identifyUser(tokens, token)).toEqual({ user: 'u', revision: 3 });
    expect(await identifyUser(new JwtTokens(options), token), 'on another member').toEqual({ user: 'u', revision: 3 });
    const claims = JSON.parse(Buffer.from(token.split('.')[1]!, 'base64url').toString()) as Record<string, unknown>;
    expect(Object.keys(claims).sort()).toEqual(['exp', 'revision', 'username']);
    expect(await identifyUser(tokens, `${token.slice(0, -4)}AAAA`)).toBeUndefined();
  });

  it('can be verified but not issued without a private key', async () => {
    const signer = new JwtTokens(
      parseJwtOptions(`sign-method=RS256,priv-key=${files.rsa!},pub-key=${files['rsa.pub']!}`),
    );
    const verifier = new JwtTokens(parseJwtOptions(`sign-method=RS256,pub-key=${files['rsa.pub']!}`));
    expect(await identifyUser(verifier, (await issueToken(signer)) as string)).toEqual({ user: 'u', revision: 3 });
    const error = (await issueToken(verifier)) as RosterError;
    expect({ status: error.status, message: error.message }).toEqual({
      status: 2,
      message: 'auth: token signing attempted with verify-only key',
    });
  });

  it('expire on time, even if their verification is cached', async () => {
    const tokens = new JwtTokens(parseJwtOptions(`sign-method=HS256,priv-key=${files.secret!},ttl=10m`));
    const now = vi.spyOn(Date, 'now').mockReturnValue(1_700_000_000_000);
    try {
      const token = (await issueToken(tokens)) as string;
      const exp = 1_700_000_600;
      expect(JSON.parse(Buffer.from(token.split('.')[1]!, 'base64url').toString())).toMatchObject({ exp });
    } finally {
      now.mockRestore();
    }
    const secret = createSecretKey(Buffer.alloc(64, 's'));
    const sign = (claims: object) => new SignJWT({ ...claims }).setProtectedHeader({ alg: 'HS256' }).sign(secret);
    const seconds = Math.floor(Date.now() / 1000);
    expect(await identifyUser(tokens, await sign({ username: 'u', revision: 1, exp: seconds - 1 }))).toBeUndefined();
    const short = await sign({ username: 'u', revision: 1, exp: seconds + 100 });
    expect(await identifyUser(tokens, short)).toBeDefined();
    const later = vi.spyOn(Date, 'now').mockReturnValue((seconds + 101) * 1000);
    try {
      expect(await identifyUser(tokens, short), 'its verification is cached').toBeUndefined();
    } finally {
      later.mockRestore();
    }
  });

  it('must contain a user name and a revision, and use the configured method (etcd PR 15676)', async () => {
    const options = parseJwtOptions(`sign-method=RS256,priv-key=${files.rsa!}`);
    const tokens = new JwtTokens(options);
    const sign = (claims: object, alg = 'RS256', key: KeyObject = rsa.privateKey) =>
      new SignJWT({ ...claims }).setProtectedHeader({ alg }).sign(key);
    expect(await identifyUser(tokens, await sign({ username: 'u', revision: 1 }))).toBeDefined();
    for (const claims of [
      {},
      { username: 'u' },
      { revision: 1 },
      { username: '', revision: 1 },
      { username: 7, revision: 1 },
      { username: 'u', revision: '1' },
      { username: 'u', revision: -1 },
      { username: 'u', revision: 1.5 },
      { username: ['u'], revision: 1 },
    ]) {
      expect(await identifyUser(tokens, await sign(claims)), JSON.stringify(claims)).toBeUndefined();
    }
    expect(
      await identifyUser(tokens, await sign({ username: 'u', revision: 1 }, 'RS512')),
      'another method',
    ).toBeUndefined();
    const publicAsSecret = createSecretKey(rsa.publicKey.export({ type: 'spki', format: 'der' }));
    expect(
      await identifyUser(tokens, await sign({ username: 'u', revision: 1 }, 'HS256', publicAsSecret)),
    ).toBeUndefined();
    for (const garbage of ['', 'a.b.c', '..', 'x'.repeat(10_000)])
      expect(await identifyUser(tokens, garbage)).toBeUndefined();
  });

  it('are cached up to a limit', async () => {
    const tokens = new JwtTokens(parseJwtOptions(`sign-method=HS256,priv-key=${files.secret!}`));
    const first = (await issueToken(tokens, 0)) as string;
    await identifyUser(tokens, first);
    for (let i = 1; i <= CACHED_TOKENS_MAX; i++) await identifyUser(tokens, (await issueToken(tokens, i)) as string);
    let completed = false;
    const pending = new Promise<void>((resolve) => {
      tokens.identify(first, () => {
        completed = true;
        resolve();
      });
    });
    expect(completed, 'the first token is no longer cached and must be verified').toBe(false);
    await pending;
  });
});

describe('--auth-token', () => {
  it.each([
    ['', /expected "simple" or "jwt/],
    ['Simple', /expected "simple" or "jwt/],
    ['simple,x=1', /expected "simple" or "jwt/],
    ['jwt', /requires sign-method/],
    ['jwt,sign-method=none', /unsupported sign-method/],
    ['jwt,sign-method=toString', /unsupported sign-method/],
    ['jwt,sign-method=RS256', /requires priv-key/],
    ['jwt,sign-method=HS256,pub-key=x', /shared secret/],
    ['jwt,sign-method=RS256,sign-method=RS256', /more than once/],
    ['jwt,sign-method=RS256,color=red', /jwt accepts/],
    ['jwt,sign-method=RS256,priv-key=/nonexistent', /nonexistent/],
    ['jwt,sign-method=RS256,priv-key=RSA,ttl=0s', /at least/],
    ['jwt,sign-method=ES256,priv-key=RSA', /cannot use a key of type rsa/],
    ['jwt,sign-method=ES256,priv-key=P384', /cannot use a key of type ec/],
    ['jwt,sign-method=RS256,priv-key=RSA,pub-key=P384PUB', /cannot use/],
    ['jwt,sign-method=ES256,priv-key=P256,pub-key=P384PUB', /cannot use/],
  ])('rejects "%s"', (value, expectedError) => {
    const names: Record<string, string> = { RSA: 'rsa', P384PUB: 'p384.pub', P384: 'p384', P256: 'p256' };
    const named = value.replace(/\b(?:RSA|P384PUB|P384|P256)\b/g, (name) => files[names[name]!]!);
    expect(() => loadAuthTokenConfig(named)).toThrow(expectedError);
  });

  it.each(['RS256', 'PS512'])('rejects an RSA key that is too short for %s', (method) => {
    const { privateKey, publicKey } = generateKeyPairSync('rsa', { modulusLength: 1024 });
    const save = (name: string, key: KeyObject, type: 'pkcs8' | 'spki') => {
      writeFileSync(join(directory, name), key.export({ type, format: 'pem' } as never));
      return join(directory, name);
    };
    const [privatePath, publicPath] = [save('rsa1024', privateKey, 'pkcs8'), save('rsa1024.pub', publicKey, 'spki')];
    const reason = `is a 1024-bit RSA key, but ${method} requires at least 2048 bits: generate a new key`;
    expect(() => loadAuthTokenConfig(`jwt,sign-method=${method},priv-key=${privatePath}`)).toThrow(
      `priv-key=${privatePath} ${reason}`,
    );
    expect(() => loadAuthTokenConfig(`jwt,sign-method=${method},pub-key=${publicPath}`)).toThrow(
      `pub-key=${publicPath} ${reason}`,
    );
  });

  it('rejects an empty secret and warns about a short secret', () => {
    const secret = join(directory, 'some-secret');
    const read = (bytes: number, method: string) => {
      writeFileSync(secret, 's'.repeat(bytes));
      return loadAuthTokenConfig(`jwt,sign-method=${method},priv-key=${secret}`) as JwtOptions;
    };
    expect(() => read(0, 'HS256')).toThrow('the file is empty; it must contain the shared secret');
    expect(checkSecretStrength(read(8, 'HS256'))).toContain('8 bytes; use at least 32 random bytes for HS256');
    expect(checkSecretStrength(read(32, 'HS512'))).toContain('32 bytes; use at least 64 random bytes for HS512');
    expect(checkSecretStrength(read(32, 'HS256'))).toBeUndefined();
    expect(checkSecretStrength(parseJwtOptions(`sign-method=RS256,priv-key=${files.rsa!}`))).toBeUndefined();
  });

  it('rejects a mismatched key pair', () => {
    const other = generateKeyPairSync('rsa', { modulusLength: 2048 });
    const path = join(directory, 'other.pub');
    writeFileSync(path, other.publicKey.export({ type: 'spki', format: 'pem' }));
    expect(() => loadAuthTokenConfig(`jwt,sign-method=RS256,priv-key=${files.rsa!},pub-key=${path}`)).toThrow(
      /do not match/,
    );
    expect(loadAuthTokenConfig('simple')).toBe('simple');
  });
});
