/** Finds certificates and their keys in a directory and its subdirectories, as the common tools lay them out. */
import { readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { decodeText } from '../../../core/util/decode-text.ts';

export const CERTIFICATES_MAX = 5_000;
const FILE_BYTES_MAX = 1024 * 1024;

/** Excludes mkcert's keys and the `ca.crt` of a Kubernetes secret. */
const CERTIFICATE_FILE = /^(?!ca\.(?:pem|crt)$)(.+)(?<!-key)\.(?:pem|crt)$/;

/** A certificate file, followed by its key file if it has one. */
export type CertificateFiles = readonly [certificate: string, ...key: string[]];

/** Rejects if a directory cannot be read. */
export async function listCertificateFiles(directory: string, depth = 1): Promise<CertificateFiles[]> {
  const names = (await readdir(directory)).filter((name) => !name.startsWith('.')).sort();
  // Certbot's other files repeat parts of the chain.
  if (names.includes('fullchain.pem')) return [[join(directory, 'fullchain.pem'), join(directory, 'privkey.pem')]];
  const present = new Set(names);
  const found: CertificateFiles[] = [];
  for (const name of names) {
    const path = join(directory, name);
    const stem = CERTIFICATE_FILE.exec(name)?.[1];
    if (stem !== undefined) {
      const key = [`${stem}.key`, `${stem}-key.pem`].find((candidate) => present.has(candidate));
      found.push(key === undefined ? [path] : [path, join(directory, key)]);
    } else if (depth > 0 && (await stat(path).catch(() => undefined))?.isDirectory()) {
      found.push(...(await listCertificateFiles(path, depth - 1)));
    }
  }
  return found;
}

/** Returns a value that changes with the files. Rejects if they are missing or cannot be certificates. */
export async function readVersion(files: CertificateFiles): Promise<string> {
  const all = await Promise.all(files.map((file) => stat(file)));
  if (all.some((stats) => !stats.isFile() || stats.size > FILE_BYTES_MAX)) {
    throw new Error('expected a regular file of at most 1 MiB');
  }
  return all.map(({ ino, size, ctimeMs }) => `${ino}:${size}:${ctimeMs}`).join();
}

export async function readCertificateText(files: CertificateFiles): Promise<string> {
  const contents = await Promise.all(files.map((file) => readFile(file)));
  return contents.map((bytes) => decodeText(bytes)).join('\n');
}
