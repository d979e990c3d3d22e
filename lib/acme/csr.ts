import { createPrivateKey, webcrypto } from 'node:crypto';
import { Pkcs10CertificateRequestGenerator, SubjectAlternativeNameExtension } from '../certificates/x509.ts';
import { toPublicJwk } from './keys.ts';

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };

/** Returns a CSR as base64url DER. Its subject is empty, because a common name is limited to 64 characters. */
export async function createCsr(host: string, keyPem: string): Promise<string> {
  const pkcs8 = createPrivateKey(keyPem).export({ type: 'pkcs8', format: 'der' });
  const request = await Pkcs10CertificateRequestGenerator.create({
    keys: {
      privateKey: await webcrypto.subtle.importKey('pkcs8', pkcs8, ALGORITHM, false, ['sign']),
      publicKey: await webcrypto.subtle.importKey('jwk', toPublicJwk(keyPem), ALGORITHM, true, ['verify']),
    },
    signingAlgorithm: ALGORITHM,
    // RFC 5280 requires the extension to be critical if the subject is empty.
    extensions: [new SubjectAlternativeNameExtension([{ type: 'dns', value: host }], true)],
  });
  return Buffer.from(request.rawData).toString('base64url');
}
