/** Parses and checks --auth-token: `simple`, or etcd's `jwt,sign-method=...,priv-key=...,pub-key=...,ttl=...`. */
import { createPrivateKey, createPublicKey, createSecretKey, type KeyObject } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { UsageError } from '../../../core/util/usage-error.ts';
import { duration } from '../../../lib/flags/values.ts';
import type { JwtOptions } from './jwt-tokens.ts';

/** etcd's default for `ttl`. */
const DEFAULT_TTL_MS = 5 * 60_000;
/** RFC 7518, 3.3 and 3.5: shorter keys must not be used to sign or verify. */
const RSA_BITS_MIN = 2048;
const OPTIONS = ['pub-key', 'priv-key', 'sign-method', 'ttl'] as const;

/**
 * The key type that each signing method requires, using Node's names. `oct` means that the file's raw bytes are the
 * key.
 */
const SIGNING_METHODS: Readonly<Record<string, { type: string; curve?: string }>> = {
  HS256: { type: 'oct' },
  HS384: { type: 'oct' },
  HS512: { type: 'oct' },
  RS256: { type: 'rsa' },
  RS384: { type: 'rsa' },
  RS512: { type: 'rsa' },
  PS256: { type: 'rsa' },
  PS384: { type: 'rsa' },
  PS512: { type: 'rsa' },
  ES256: { type: 'ec', curve: 'prime256v1' },
  ES384: { type: 'ec', curve: 'secp384r1' },
  ES512: { type: 'ec', curve: 'secp521r1' },
  EdDSA: { type: 'ed25519' },
};

/** Returns `simple` or the JWT options. Throws a UsageError if the flag or one of its key files is invalid. */
export function loadAuthTokenConfig(text: string): 'simple' | JwtOptions {
  const [kind, ...parts] = text.split(',');
  if (kind === 'simple' && parts.length === 0) return 'simple';
  if (kind !== 'jwt') throw invalidAuthTokenFlag(`expected "simple" or "jwt,...", got ${JSON.stringify(text)}`);
  const options = parseOptions(parts);
  const method = options.get('sign-method');
  if (method === undefined) throw invalidAuthTokenFlag('jwt requires sign-method, such as sign-method=RS256');
  const keyType = Object.hasOwn(SIGNING_METHODS, method) ? SIGNING_METHODS[method]! : undefined;
  if (keyType === undefined) {
    throw invalidAuthTokenFlag(
      `unsupported sign-method ${JSON.stringify(method)}; use one of ${Object.keys(SIGNING_METHODS).join(', ')}`,
    );
  }
  return { method, ttlSeconds: parseTtlSeconds(options.get('ttl')), ...readKeys(method, keyType, options) };
}

function parseOptions(parts: readonly string[]): ReadonlyMap<string, string> {
  const options = new Map<string, string>();
  for (const part of parts) {
    const at = part.indexOf('=');
    const name = part.slice(0, at);
    if (at < 0 || !(OPTIONS as readonly string[]).includes(name)) {
      throw invalidAuthTokenFlag(
        `invalid option ${JSON.stringify(part)}; jwt accepts ${OPTIONS.map((option) => `${option}=...`).join(', ')}`,
      );
    }
    if (options.has(name)) throw invalidAuthTokenFlag(`${name} is specified more than once`);
    options.set(name, part.slice(at + 1));
  }
  return options;
}

function parseTtlSeconds(text: string | undefined): number {
  const ttlMs = text === undefined ? DEFAULT_TTL_MS : duration(DEFAULT_TTL_MS, 1000, '').parse(text);
  return Math.floor(ttlMs / 1000);
}

function readKeys(
  method: string,
  expected: { type: string; curve?: string },
  options: ReadonlyMap<string, string>,
): Pick<JwtOptions, 'signKey' | 'verifyKey'> {
  const [publicFile, privateFile] = [options.get('pub-key'), options.get('priv-key')];
  if (expected.type === 'oct') {
    if (privateFile === undefined)
      throw invalidAuthTokenFlag(`${method} requires priv-key=FILE, where FILE contains the shared secret`);
    const key = loadKey('priv-key', privateFile, createSecretKey);
    if (key.symmetricKeySize === 0)
      throw invalidAuthTokenFlag(`priv-key=${privateFile}: the file is empty; it must contain the shared secret`);
    return { signKey: key, verifyKey: key };
  }
  if (publicFile === undefined && privateFile === undefined)
    throw invalidAuthTokenFlag(`${method} requires priv-key=FILE, pub-key=FILE, or both`);
  const signKey = privateFile === undefined ? undefined : loadKey('priv-key', privateFile, createPrivateKey);
  const verifyKey =
    publicFile === undefined ? createPublicKey(signKey!) : loadKey('pub-key', publicFile, createPublicKey);
  for (const key of [signKey, verifyKey]) {
    if (key === undefined) continue;
    const { asymmetricKeyType: type, asymmetricKeyDetails: details } = key;
    const fits = type === expected.type && (expected.curve === undefined || details?.namedCurve === expected.curve);
    if (!fits)
      throw invalidAuthTokenFlag(
        `${method} cannot use a key of type ${type}${details?.namedCurve ? ` (${details.namedCurve})` : ''}`,
      );
    const bits = details?.modulusLength ?? RSA_BITS_MIN;
    if (bits < RSA_BITS_MIN) {
      const file = key === signKey ? `priv-key=${privateFile}` : `pub-key=${publicFile ?? privateFile}`;
      throw invalidAuthTokenFlag(
        `${file} is a ${bits}-bit RSA key, but ${method} requires at least ${RSA_BITS_MIN} bits: generate a new key`,
      );
    }
  }
  if (signKey !== undefined && !createPublicKey(signKey).equals(verifyKey)) {
    throw invalidAuthTokenFlag('priv-key and pub-key do not match');
  }
  return { signKey, verifyKey };
}

/** Returns a warning if the shared secret is short enough to brute-force (RFC 7518, 3.2). */
export function checkSecretStrength({ method, verifyKey }: JwtOptions): string | undefined {
  const bytesMin = Number(method.slice(2)) / 8;
  const bytes = verifyKey.symmetricKeySize ?? bytesMin;
  if (bytes >= bytesMin) return undefined;
  return (
    `--auth-token: the secret in priv-key is only ${bytes} bytes; ` +
    `use at least ${bytesMin} random bytes for ${method}`
  );
}

function loadKey(name: string, file: string, make: (bytes: Buffer) => KeyObject): KeyObject {
  try {
    return make(readFileSync(file));
  } catch (error) {
    throw invalidAuthTokenFlag(`${name}=${file}: ${(error as Error).message}`);
  }
}

function invalidAuthTokenFlag(problem: string): UsageError {
  return new UsageError(`--auth-token: ${problem}`);
}
