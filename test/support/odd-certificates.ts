/** Issues certificates that are well-formed, but that some proxies or browsers reject. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const EC = '-newkey ec -pkeyopt ec_paramgen_curve:';

export const ODD_OPTIONS = {
  rsa: '-newkey rsa:2048',
  sha1: `${EC}P-256 -sha1`,
  p224: `${EC}P-224`,
  secp256k1: `${EC}secp256k1`,
  explicitCurve: `${EC}P-256 -pkeyopt ec_param_enc:explicit`,
  clientOnly: `${EC}P-256 -addext extendedKeyUsage=clientAuth`,
} as const;

/** Returns the certificate, followed by its key. */
export function issueOdd(host: string, kind: keyof typeof ODD_OPTIONS, ca: { cert: string; key: string }): string {
  const cwd = mkdtempSync(join(tmpdir(), 'roster-odd-'));
  try {
    writeFileSync(join(cwd, 'ca.pem'), ca.cert + ca.key);
    const extensions = `-addext subjectAltName=DNS:${host} -addext basicConstraints=CA:FALSE`;
    const line = `req -x509 -CA ca.pem -days 90 -subj /CN=odd -nodes -keyout key -out cert ${extensions} ${ODD_OPTIONS[kind]}`;
    execFileSync('openssl', line.split(' '), { cwd, stdio: 'pipe' });
    return ['cert', 'key'].map((name) => readFileSync(join(cwd, name), 'utf8')).join('');
  } finally {
    rmSync(cwd, { recursive: true });
  }
}
