/**
 * A certificate authority on disk. `ca.pem` lists the trusted certificates, oldest first, and `ca.key` selects the one
 * that signs. Certificates are written before their key, so an interrupted rotation can be repeated.
 */
import { createPrivateKey, randomBytes, type X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { type CertificateRequest, issueCertificate, type KeyPair } from '../../transport/tls/issue.ts';
import { readCertificates, type TlsPrefix } from '../setup/bundle.ts';
import { readAndParseFile, setupError, writePrivateFile } from '../setup/files.ts';

export class CertificateAuthority {
  readonly certFile: string;
  readonly keyFile: string;
  readonly #label: string;

  constructor(directory: string, prefix: TlsPrefix) {
    this.certFile = join(directory, `${prefix}ca.pem`);
    this.keyFile = join(directory, `${prefix}ca.key`);
    this.#label = prefix === '' ? 'Roster CA' : 'Roster peer CA';
  }

  /** Also true while the key is stored elsewhere. */
  get exists(): boolean {
    return existsSync(this.certFile) || existsSync(this.keyFile);
  }

  /** The trusted certificates, formatted as the contents of a trust file. */
  get trustedPem(): string {
    return readCertificates(this.certFile).join('');
  }

  /** Throws a RosterError if the files are missing or unusable. */
  check(): void {
    this.#readSigner();
  }

  async create(days: number, stillTrusted = ''): Promise<void> {
    // Some TLS libraries look up an issuer by name alone, so each CA generation gets a unique name.
    const subject = { CN: `${this.#label} ${randomBytes(4).toString('hex')}` };
    const { cert, key } = await issueCertificate({ subject, usage: 'ca', validityDays: days });
    await writePrivateFile(this.certFile, stillTrusted + cert);
    await writePrivateFile(this.keyFile, key);
  }

  issue(request: CertificateRequest): Promise<KeyPair> {
    const { certificate, key } = this.#readSigner();
    if (Date.parse(certificate.validTo) < Date.now()) {
      throw setupError(`${this.certFile} has expired; run roster tls rotate start`);
    }
    return issueCertificate(request, { cert: certificate.toString(), key });
  }

  hasSigned(certificate: X509Certificate): boolean {
    return certificate.verify(this.#readSigner().certificate.publicKey);
  }

  /** Does nothing during a rotation. */
  async startRotation(days: number): Promise<void> {
    if (!this.#readSigner().hasPredecessor) await this.create(days, this.trustedPem);
  }

  finishRotation(): Promise<void> {
    return writePrivateFile(this.certFile, this.#readSigner().certificate.toString());
  }

  #readSigner(): { certificate: X509Certificate; key: string; hasPredecessor: boolean } {
    if (!this.exists) throw setupError(`${this.keyFile} does not exist; run roster tls ca, or set --dir`);
    const key = readAndParseFile(this.keyFile, createPrivateKey);
    if (key.asymmetricKeyDetails?.namedCurve !== 'prime256v1') {
      throw setupError(`cannot sign with ${this.keyFile}: only P-256 keys are supported`);
    }
    const certificates = readCertificates(this.certFile);
    const index = certificates.findIndex((certificate) => certificate.checkPrivateKey(key));
    if (index < 0) throw setupError(`${this.keyFile} does not match ${this.certFile}`);
    const pem = key.export({ type: 'pkcs8', format: 'pem' }).toString();
    return { certificate: certificates[index]!, key: pem, hasPredecessor: index > 0 };
  }
}
