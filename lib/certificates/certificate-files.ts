/** Finds certificates and their keys in a directory and its subdirectories, as the common tools lay them out. */
import { readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { decodeText } from '../files/decode-text.ts';

const FILE_BYTES_MAX = 1024 * 1024;

/** Excludes mkcert's keys, lego's copy of the issuer, and the `ca.crt` of a Kubernetes secret. */
const CERTIFICATE_FILE = /^(?!ca\.[^.]+$)(.+)(?<!-key|\.issuer)\.(pem|crt|cer|der|pfx|p12)$/i;
/** Of the files with one name, only those with the lowest rank count. The others are what they were converted from. */
const RANKS: Readonly<Record<string, number>> = { pem: 0, crt: 0, cer: 1, der: 2, pfx: 2, p12: 2 };
const ACME_CHAIN = 'fullchain.cer';
const ASN1_SEQUENCE = 0x30;
const ASN1_INTEGER = 0x02;

/** A certificate file, followed by its key file if it has one. */
export type CertificateFiles = readonly [certificate: string, ...key: string[]];

/** Rejects if a directory cannot be read. */
export async function listCertificateFiles(directory: string, depth = 1): Promise<CertificateFiles[]> {
  const names = (await readdir(directory)).filter((name) => !name.startsWith('.')).sort();
  // Certbot's other files repeat parts of the chain.
  if (names.includes('fullchain.pem')) return [[join(directory, 'fullchain.pem'), join(directory, 'privkey.pem')]];
  const present = new Set(names);
  const findFile = (stem: string, suffixes: readonly string[]): string | undefined =>
    suffixes.flatMap((suffix) => [stem + suffix, stem + suffix.toUpperCase()]).find((name) => present.has(name));
  // acme.sh names the leaf and its key after the domain, and saves the whole chain next to them.
  const leaves = names.filter((name) => name.endsWith('.cer') && name !== ACME_CHAIN && name !== 'ca.cer');
  const acmeLeaf = present.has(ACME_CHAIN) && leaves.length === 1 ? leaves[0] : undefined;
  const found: CertificateFiles[] = [];
  for (const name of names) {
    const path = join(directory, name);
    const [, stem, extension = ''] = CERTIFICATE_FILE.exec(name) ?? [];
    const rank = RANKS[extension.toLowerCase()];
    if (rank !== 0 && depth > 0 && (await stat(path).catch(() => undefined))?.isDirectory()) {
      found.push(...(await listCertificateFiles(path, depth - 1)));
    } else if (stem !== undefined && !(name === ACME_CHAIN && acmeLeaf !== undefined)) {
      const preferred = Object.keys(RANKS).flatMap((other) => (RANKS[other]! < rank! ? `.${other}` : []));
      if (findFile(stem, preferred) !== undefined) continue;
      const certificate = name === acmeLeaf ? join(directory, ACME_CHAIN) : path;
      const key = findFile(stem, ['.key', '-key.pem']);
      found.push(key === undefined ? [certificate] : [certificate, join(directory, key)]);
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
  const binary = contents.findIndex(isBinary);
  if (binary === 0 && /\.(?:pfx|p12)$/i.test(files[0])) {
    throw new Error('the file is in PKCS #12 format; convert it with openssl pkcs12 -nodes -in FILE -out NAME.pem');
  }
  if (binary === 0)
    throw new Error('the file is in DER format; convert it with openssl x509 -inform DER -in FILE -out NAME.pem');
  if (binary > 0) throw new Error('the key is in DER format; convert it to PEM with openssl pkey -inform DER');
  return contents.map((bytes) => decodeText(bytes)).join('\n');
}

/** The first tag is also the digit 0, but the second never occurs in text. */
const isBinary = (bytes: Buffer): boolean => bytes[0] === ASN1_SEQUENCE && bytes.includes(ASN1_INTEGER);
