import { createPrivateKey } from 'node:crypto';
import { FlattenedSign } from 'jose';
import { toPublicJwk } from './keys.ts';

export interface BindingHeader {
  /** The URL that creates accounts. */
  readonly url: string;
  /** The CA's identifier of the HMAC key. */
  readonly kid: string;
}

export interface RequestHeader {
  readonly url: string;
  readonly nonce: string;
  /** The account's URL. Without it, the request carries the public key instead. */
  readonly kid?: string | undefined;
}

/** Returns a function that builds the body of a request (RFC 8555, section 6.2). An empty payload is a POST-as-GET. */
export function createRequestSigner(keyPem: string): (header: RequestHeader, payload: string) => Promise<string> {
  const jwk = toPublicJwk(keyPem);
  const key = createPrivateKey(keyPem);
  return async ({ url, nonce, kid }, payload) => {
    const header = { alg: 'ES256', url, nonce, ...(kid === undefined ? { jwk } : { kid }) };
    return JSON.stringify(await new FlattenedSign(Buffer.from(payload)).setProtectedHeader(header).sign(key));
  };
}

/** Returns the `externalAccountBinding` field of a new account (RFC 8555, section 7.3.4). */
export function signBinding(keyPem: string, header: BindingHeader, macKey: Uint8Array): Promise<object> {
  const payload = Buffer.from(JSON.stringify(toPublicJwk(keyPem)));
  return new FlattenedSign(payload).setProtectedHeader({ alg: 'HS256', ...header }).sign(macKey);
}
