/** Assembles certificates from files as ACME clients and commercial CAs deliver them. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readdir, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { CERTIFICATE_BLOCK, type Certificate, parseCertificate } from '../../../lib/certificates/certificate.ts';
import {
  type CertificateFiles,
  listCertificateFiles,
  readCertificateText,
  readVersion,
} from '../../../lib/certificates/certificate-files.ts';
import { toErrorMessage } from '../../../lib/log/log.ts';
import { CERTIFICATES_MAX } from '../../../model/certificates/records.ts';
import { CommandError } from '../../context/context.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { findUsabilityFault, hasWeakSignature, isSelfSigned } from './usability.ts';

/** Limit on the files next to a certificate that are searched for its key and chain. */
export const NEIGHBORS_MAX = 100;
const NEIGHBOR_FILE = /\.(?:key|pem|crt|cer|ca-bundle)$/i;
const KEY_BLOCK = /-----BEGIN ([A-Z ]*PRIVATE KEY)-----.*?-----END \1-----/s;

const ERRNO_MESSAGES: Readonly<Record<string, string>> = {
  ENOENT: 'no such file or directory',
  EACCES: 'permission denied',
};

export interface CertificatePaths {
  readonly path: string;
  readonly key?: string | undefined;
  readonly chain?: string | undefined;
}

export interface FoundCertificate extends Certificate {
  readonly file: string;
  /** Set if it is neither self-signed nor followed by its issuer. */
  readonly lacksChain: boolean;
}

export const createImportError = (file: string, reason: string): CommandError =>
  new CommandError(sanitizeForTerminal(`cannot import ${file}: ${reason}`));

/** Returns at least one certificate. Rejects if any is unusable. */
export async function readCertificates({ path, key, chain }: CertificatePaths): Promise<FoundCertificate[]> {
  const isDirectory = await blame(path, async () => (await stat(path)).isDirectory());
  if (isDirectory && key !== undefined) throw createImportError(path, 'a directory cannot be combined with a key file');
  const given: CertificateFiles = key === undefined ? [path] : [path, key];
  const all = isDirectory ? await blame(path, () => listCertificateFiles(path)) : [given];
  if (all.length > CERTIFICATES_MAX) throw createImportError(path, `it has more than ${CERTIFICATES_MAX} certificates`);
  const bundle = chain === undefined ? undefined : await blame(chain, () => readBundle(chain));
  const found: FoundCertificate[] = [];
  for (const files of all) {
    const certificate = await blame(files[0], () => assemble(files, bundle, isDirectory));
    if (certificate !== undefined) found.push(certificate);
  }
  if (found.length === 0) throw createImportError(path, 'the directory contains no server certificate');
  return found;
}

async function blame<T>(file: string, run: () => Promise<T>): Promise<T> {
  try {
    return await run();
  } catch (error) {
    const { code = '', path = file } = error as NodeJS.ErrnoException;
    throw createImportError(path, ERRNO_MESSAGES[code] ?? toErrorMessage(error));
  }
}

async function readText(files: CertificateFiles): Promise<string> {
  await readVersion(files);
  return readCertificateText(files);
}

async function readBundle(file: string): Promise<X509Certificate[]> {
  const bundle = parseBlocks(await readText([file]));
  if (bundle === undefined || bundle.length === 0) throw new Error('expected complete PEM certificates');
  return bundle;
}

/** Returns undefined if a certificate is damaged or truncated. */
function parseBlocks(text: string): X509Certificate[] | undefined {
  try {
    const blocks = (text.match(CERTIFICATE_BLOCK) ?? []).map((block) => new X509Certificate(block));
    return blocks.length === text.split('-----BEGIN CERTIFICATE-----').length - 1 ? blocks : undefined;
  } catch {
    return undefined;
  }
}

async function readNeighbors(file: string): Promise<string[]> {
  const directory = dirname(file);
  const names = (await readdir(directory).catch(() => [])).filter((name) => NEIGHBOR_FILE.test(name)).sort();
  return Promise.all(names.slice(0, NEIGHBORS_MAX).map((name) => readText([join(directory, name)]).catch(() => '')));
}

function findOwner(certificates: readonly X509Certificate[], keyBlock: string): X509Certificate | undefined {
  try {
    const key = createPrivateKey({ key: keyBlock, passphrase: '' });
    return certificates.find((each) => each.checkPrivateKey(key));
  } catch {
    return undefined;
  }
}

const isIssuedBy = (certificate: X509Certificate, issuer: X509Certificate): boolean =>
  certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey);

/** Omits the candidates that are not part of the chain, and the SHA-1 cross-certificates of old bundles. */
function orderChain(leaf: X509Certificate, candidates: readonly X509Certificate[]): X509Certificate[] {
  const chain = [leaf];
  for (const last of chain) {
    const issuer = candidates.find(
      (each) => !chain.includes(each) && isIssuedBy(last, each) && !hasWeakSignature(each),
    );
    if (issuer !== undefined && !isSelfSigned(last)) chain.push(issuer);
  }
  return chain;
}

/** Returns undefined for a file in a directory that only supplies the key or the chain of another. */
async function assemble(
  files: CertificateFiles,
  bundle: readonly X509Certificate[] | undefined,
  isInDirectory: boolean,
): Promise<FoundCertificate | undefined> {
  const [file] = files;
  const text = await readText(files);
  const own = parseBlocks(text);
  const [ownKey] = KEY_BLOCK.exec(text) ?? [];
  const servers = own?.filter(({ subjectAltName, ca }) => !ca || subjectAltName?.includes('DNS:')) ?? [];
  if (isInDirectory && own !== undefined && servers.length === 0 && (own.length > 0 || ownKey)) return undefined;
  const needsKey = ownKey === undefined && files.length === 1;
  const neighbors = needsKey || (isInDirectory && own?.length === 1) ? await readNeighbors(file) : [];
  const keys = (needsKey ? neighbors : [text]).flatMap((each) => KEY_BLOCK.exec(each)?.[0] ?? []);
  const key = keys.find((each) => findOwner(servers, each) !== undefined);
  const leaf = key === undefined ? undefined : findOwner(servers, key);
  if (own === undefined || leaf === undefined) {
    if (needsKey && servers.length > 0) throw new Error('found no matching private key; pass the key file after it');
    // The parser explains what is wrong.
    return { ...parseCertificate(text), file, lacksChain: false };
  }
  const fault = findUsabilityFault(leaf);
  if (fault !== undefined) throw new Error(fault);
  const nearby = isInDirectory ? neighbors.flatMap((each) => parseBlocks(each) ?? []) : [];
  const chain = orderChain(leaf, [...(bundle ?? []), ...own, ...nearby]);
  if (bundle !== undefined && !chain.some((each) => bundle.includes(each)))
    throw new Error('the --chain file does not contain its issuer');
  const lacksChain = chain.length === 1 && !isSelfSigned(leaf);
  return { ...parseCertificate(chain.map(String).join('') + key), file, lacksChain };
}
