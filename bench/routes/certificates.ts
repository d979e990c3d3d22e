/** Gives each numbered host a certificate of its own, as automatic HTTPS does. */
import { execFile } from 'node:child_process';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { formatHost } from './application.ts';
import { TRIAL_DIRECTORY } from './trial.ts';

export const CERTIFICATE_DIRECTORY = join(TRIAL_DIRECTORY, 'certificates');

export function resolveCertificate(n: number): { certFile: string; keyFile: string } {
  return { certFile: join(CERTIFICATE_DIRECTORY, `${n}.crt`), keyFile: join(CERTIFICATE_DIRECTORY, `${n}.key`) };
}

export async function createCertificates(numbers: readonly number[]): Promise<void> {
  await mkdir(CERTIFICATE_DIRECTORY);
  for (const n of numbers) {
    const { certFile, keyFile } = resolveCertificate(n);
    const key = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-keyout', keyFile];
    const names = ['-subj', `/CN=${formatHost(n)}`, '-addext', `subjectAltName=DNS:${formatHost(n)}`];
    await promisify(execFile)('openssl', ['req', '-x509', '-days', '90', ...key, ...names, '-out', certFile]);
  }
}
