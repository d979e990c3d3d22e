import { createHash, createPublicKey, generateKeyPairSync } from 'node:crypto';
import { flattenedVerify } from 'jose';
import { expect, test } from 'vitest';
import { computeCertificateId } from '../../../lib/acme/certificate-id.ts';
import { computeThumbprint, generateKey } from '../../../lib/acme/keys.ts';
import { createSigner } from '../../../lib/acme/signer.ts';
import { issueCertificate } from '../../../server/transport/tls/issue.ts';

/** RFC 9773, appendix A. */
const EXAMPLE = `-----BEGIN CERTIFICATE-----
MIIBQzCB66ADAgECAgUAh2VDITAKBggqhkjOPQQDAjAVMRMwEQYDVQQDEwpFeGFt
cGxlIENBMCIYDzAwMDEwMTAxMDAwMDAwWhgPMDAwMTAxMDEwMDAwMDBaMBYxFDAS
BgNVBAMTC2V4YW1wbGUuY29tMFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEeBZu
7cbpAYNXZLbbh8rNIzuOoqOOtmxA1v7cRm//AwyMwWxyHz4zfwmBhcSrf47NUAFf
qzLQ2PPQxdTXREYEnKMjMCEwHwYDVR0jBBgwFoAUaYhba4dGQEHhs3uEe6CuLN4B
yNQwCgYIKoZIzj0EAwIDRwAwRAIge09+S5TZAlw5tgtiVvuERV6cT4mfutXIlwTb
+FYN/8oCIClDsqBklhB9KAelFiYt9+6FDj3z4KGVelYM5MdsO3pK
-----END CERTIFICATE-----
`;
const HEADER = { url: 'https://ca.test/order', nonce: 'n' };

test('identifies the example certificate of RFC 9773', () => {
  expect(computeCertificateId(generateKey() + EXAMPLE)).toBe('aYhba4dGQEHhs3uEe6CuLN4ByNQ.AIdlQyE');
});

test.for(['0587654321', '7f00000000', '00ff000001'])('keeps the DER bytes of the serial number %s', (serial) => {
  const hex = Buffer.from(EXAMPLE.replace(/-.*-/g, ''), 'base64').toString('hex').replace('0087654321', serial);
  const pem = `-----BEGIN CERTIFICATE-----\n${Buffer.from(hex, 'hex').toString('base64')}\n-----END CERTIFICATE-----`;
  expect(computeCertificateId(pem)?.split('.')[1]).toBe(Buffer.from(serial, 'hex').toString('base64url'));
});

test('has no ID for a damaged certificate, or one without an authority key ID', async () => {
  const { cert } = await issueCertificate({ subject: { CN: 'CA' }, usage: 'ca', validityDays: 1 });
  for (const pem of [cert, '', EXAMPLE.replace('MIIB', '')]) expect(computeCertificateId(pem)).toBeUndefined();
});

test('computes the thumbprint from the required members in order', async () => {
  const key = generateKey();
  const { x, y } = createPublicKey(key).export({ format: 'jwk' });
  const hash = createHash('sha256').update(`{"crv":"P-256","kty":"EC","x":"${x}","y":"${y}"}`);
  expect(await computeThumbprint(key)).toBe(hash.digest('base64url'));
});

test('signs with either the public key or the account URL', async () => {
  const key = generateKey();
  const publicKey = createPublicKey(key);
  for (const kid of [undefined, 'https://ca.test/account']) {
    const jws = JSON.parse(await createSigner(key).signRequest({ ...HEADER, kid }, ''));
    expect(jws).toEqual({ protected: expect.any(String), payload: '', signature: expect.any(String) });
    const identity = kid === undefined ? { jwk: publicKey.export({ format: 'jwk' }) } : { kid };
    expect((await flattenedVerify(jws, publicKey)).protectedHeader).toEqual({ alg: 'ES256', ...HEADER, ...identity });
  }
});

test('rejects an unusable key without quoting it', async () => {
  const other = generateKeyPairSync('ec', { namedCurve: 'P-384' }).privateKey.export({ type: 'pkcs8', format: 'pem' });
  for (const key of [other.toString(), generateKey().slice(0, 100)]) {
    const signer = createSigner(key);
    await expect(signer.signRequest(HEADER, '')).rejects.toThrow(/^the account key is not a P-256 private key$/);
    await expect(signer.createCsr('a.test', key)).rejects.toThrow(/^the key for a.test is not a P-256 private key$/);
  }
});

test('requests no certificate for the account key', async () => {
  const key = generateKey();
  await expect(createSigner(key).createCsr('a.test', key)).rejects.toThrow('must differ from the account key');
});
