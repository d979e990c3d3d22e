import { createPublicKey } from 'node:crypto';
import { AcmeError } from './authority.ts';
import { computeCertificateId } from './certificate-id.ts';
import { createCsr } from './csr.ts';
import { type BindingHeader, createRequestSigner, type RequestHeader, signBinding } from './jws.ts';

/** Everything that the client does with keys and certificates. */
export interface Signer {
  /** Returns the body of a request. `payload` is JSON, or empty for a POST-as-GET. */
  signRequest(header: RequestHeader, payload: string): Promise<string>;
  signBinding(header: BindingHeader, macKey: Uint8Array): Promise<object>;
  /** Returns the `csr` field of a request to finalize an order. */
  createCsr(host: string, key: string): Promise<string>;
  computeCertificateId(pem: string): string | undefined;
}

/** Replaces the libraries' errors, which may quote their input. */
export function createSigner(accountKey: string): Signer {
  let sign: Signer['signRequest'] | undefined;
  return {
    async signRequest(header, payload) {
      try {
        sign ??= createRequestSigner(accountKey);
        return await sign(header, payload);
      } catch {
        throw new AcmeError('rejected', 'the account key is not a P-256 private key');
      }
    },
    async signBinding(header, macKey) {
      try {
        return await signBinding(accountKey, header, macKey);
      } catch {
        throw new AcmeError('rejected', 'cannot sign the external account binding');
      }
    },
    async createCsr(host, key) {
      const csr = await createCsr(host, key).catch(() => {
        throw new AcmeError('rejected', `the key for ${host} is not a P-256 private key`);
      });
      // RFC 8555, section 11.1, requires clients to check this.
      if (createPublicKey(key).equals(createPublicKey(accountKey))) {
        throw new AcmeError('rejected', `the key for ${host} must differ from the account key`);
      }
      return csr;
    },
    computeCertificateId,
  };
}
