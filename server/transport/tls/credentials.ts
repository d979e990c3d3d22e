/**
 * Reads the files named by the TLS flags: certificates, keys, CAs and revocation lists. The result is used only if
 * every file is valid. Errors include the file name.
 */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { GrpcStatus, otherError } from '../../../core/errors.ts';
import { readSmallFile } from '../../../lib/files/read-file.ts';
import { parsePemBlocks } from './pem.ts';
import { parseRevocations, type Revocations } from './revocation.ts';

/** File paths. An empty string means not configured. */
export interface TlsCredentialPaths {
  readonly certFile: string;
  readonly keyFile: string;
  /** The client certificate for outgoing connections. If empty, `certFile` is used. */
  readonly dialCertFile: string;
  readonly dialKeyFile: string;
  readonly caFile: string;
  readonly crlFile: string;
}

export interface CertKeyPair {
  /** PEM-encoded. */
  readonly cert: string;
  readonly key: string;
}

export interface TlsCredentials {
  readonly own?: CertKeyPair;
  readonly dial?: CertKeyPair;
  /** The trusted CAs in PEM format; never empty. If absent, dialed servers are verified against the system CAs. */
  readonly ca?: readonly string[];
  readonly revoked?: Revocations;
}

/** Reads all TLS files. Throws a RosterError that includes the file name and the reason. */
export async function readCredentials(paths: TlsCredentialPaths): Promise<TlsCredentials> {
  const own = await readCertKeyPair(paths.certFile, paths.keyFile);
  const dial = await readCertKeyPair(paths.dialCertFile, paths.dialKeyFile);
  const ca = await readCaCertificates(paths.caFile);
  const revoked = await readCrlFile(paths.crlFile);
  return { ...(own && { own }), ...(dial && { dial }), ...(ca && { ca }), ...(revoked && { revoked }) };
}

async function readCertKeyPair(certFile: string, keyFile: string): Promise<CertKeyPair | undefined> {
  if (certFile === '') return undefined;
  const cert = await readTlsFile(certFile);
  const key = await readTlsFile(keyFile);
  const certificate = withFileContext(certFile, () => {
    const blocks = parsePemBlocks(cert, 'CERTIFICATE').map((block) => new X509Certificate(block));
    if (blocks[0] === undefined) throw new Error('no certificate found');
    return blocks[0];
  });
  const privateKey = withFileContext(keyFile, () => createPrivateKey(key));
  if (!certificate.checkPrivateKey(privateKey)) {
    throw tlsFileError(keyFile, `the private key does not match the certificate in ${certFile}`);
  }
  return { cert, key };
}

async function readCaCertificates(file: string): Promise<string[] | undefined> {
  if (file === '') return undefined;
  const text = await readTlsFile(file);
  return withFileContext(file, () => {
    const blocks = parsePemBlocks(text, 'CERTIFICATE').map((block) => new X509Certificate(block).toString());
    // With an empty list, OpenSSL would fall back to the system CAs and accept almost any public certificate.
    if (blocks.length === 0) throw new Error('no certificate found');
    return blocks;
  });
}

async function readCrlFile(file: string): Promise<Revocations | undefined> {
  if (file === '') return undefined;
  const text = await readTlsFile(file, 'latin1');
  return withFileContext(file, () => parseRevocations(Buffer.from(text, 'latin1')));
}

async function readTlsFile(file: string, encoding: 'utf8' | 'latin1' = 'utf8'): Promise<string> {
  try {
    return (await readSmallFile(file)).toString(encoding);
  } catch (error) {
    throw tlsFileError(file, (error as Error).message);
  }
}

function withFileContext<T>(file: string, parse: () => T): T {
  try {
    return parse();
  } catch (error) {
    throw tlsFileError(file, (error as Error).message);
  }
}

function tlsFileError(file: string, reason: string): Error {
  return otherError(GrpcStatus.FAILED_PRECONDITION, `cannot use the TLS file ${file}: ${reason}`);
}
