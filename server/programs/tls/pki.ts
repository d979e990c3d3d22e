/** The directory managed by `roster tls`, which holds both CAs and a bundle for each member and user. */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import type { CertificateRequest } from '../../transport/tls/issue.ts';
import {
  type CertificateSubject,
  listTlsPrefixes,
  readCertificate,
  readSubject,
  resolveBundleFiles,
  TLS_PREFIXES,
  type TlsPrefix,
} from '../setup/bundle.ts';
import { setupError, writePrivateFile } from '../setup/files.ts';
import { CertificateAuthority } from './authority.ts';
import { computeValidFromSeconds, readValidFromSeconds, waitUntilIssuingAfter } from './issue-time.ts';

export class Pki {
  readonly #directory: string;

  private constructor(directory: string) {
    this.#directory = directory;
  }

  static async create(directory: string, days: number): Promise<Pki> {
    const pki = new Pki(directory);
    if (pki.authorities.some(({ exists }) => exists)) {
      throw setupError(`${directory} already contains a CA; to replace it, run roster tls rotate start`);
    }
    for (const authority of pki.authorities) await authority.create(days);
    return pki;
  }

  static open(directory: string): Pki {
    const pki = new Pki(directory);
    for (const authority of pki.authorities) authority.check();
    return pki;
  }

  /** For commands that sign nothing, and therefore work while the CA keys are stored elsewhere. */
  static openWithoutKeys(directory: string): Pki {
    const pki = new Pki(directory);
    if (!existsSync(pki.clientCaFile)) throw setupError(`${pki.clientCaFile} does not exist; set --dir`);
    return pki;
  }

  get clientCaFile(): string {
    return this.#openAuthority('').certFile;
  }

  get authorities(): CertificateAuthority[] {
    return TLS_PREFIXES.map((prefix) => this.#openAuthority(prefix));
  }

  /** Ignores renamed copies of bundles. */
  get subjects(): CertificateSubject[] {
    return readdirSync(this.#directory)
      .sort()
      .flatMap((name) => this.find(name) ?? []);
  }

  find(name: string): CertificateSubject | undefined {
    const bundle = this.resolveBundlePath(name);
    const holder = existsSync(resolveBundleFiles(bundle).cert) ? readSubject(bundle) : undefined;
    return holder?.name === name ? holder : undefined;
  }

  resolveBundlePath(name: string): string {
    return join(this.#directory, name);
  }

  /** Creates or replaces bundles, with new keys. */
  async issue(holders: readonly CertificateSubject[], days: number): Promise<void> {
    for (const { name, kind } of holders) {
      const existing = this.find(name)?.kind ?? kind;
      if (existing !== kind) throw setupError(`${name} already has a ${existing} certificate; choose another name`);
    }
    await this.#waitUntilNewer(holders);
    for (const holder of holders) {
      // Write the peer files first, so that a partially written member bundle never looks like a client bundle.
      for (const prefix of listTlsPrefixes(holder.kind).toReversed()) {
        const authority = this.#openAuthority(prefix);
        const { cert, key } = await authority.issue({
          subject: { CN: holder.name },
          validityDays: days,
          ...selectCertificateProfile(holder, prefix),
        });
        const files = resolveBundleFiles(this.resolveBundlePath(holder.name), prefix);
        await writePrivateFile(files.ca, authority.trustedPem);
        await writePrivateFile(files.key, key);
        await writePrivateFile(files.cert, cert);
      }
    }
  }

  async startRotation(days: number): Promise<void> {
    for (const authority of this.authorities) await authority.startRotation(days);
    await this.#updateTrustFiles();
  }

  async finishRotation(): Promise<void> {
    const outdated = this.subjects.filter(({ name, kind }) =>
      listTlsPrefixes(kind).some(
        (prefix) => !this.#openAuthority(prefix).hasSigned(readCertificate(this.resolveBundlePath(name), prefix)),
      ),
    );
    if (outdated.length > 0) {
      const names = outdated.map(({ name }) => name).join(', ');
      throw setupError(`the old CA is still needed by ${names}; run roster tls renew first`);
    }
    for (const authority of this.authorities) await authority.finishRotation();
    await this.#updateTrustFiles();
  }

  /** `revoke --keep-current` tells a client certificate from its predecessor by its start of validity. */
  async #waitUntilNewer(holders: readonly CertificateSubject[]): Promise<void> {
    const now = computeValidFromSeconds();
    const isRecent = ({ name }: CertificateSubject): boolean =>
      this.find(name)?.kind === 'client' && readValidFromSeconds(readCertificate(this.resolveBundlePath(name))) === now;
    if (holders.some(isRecent)) await waitUntilIssuingAfter(now);
  }

  async #updateTrustFiles(): Promise<void> {
    for (const { name, kind } of this.subjects) {
      for (const prefix of listTlsPrefixes(kind)) {
        await writePrivateFile(
          resolveBundleFiles(this.resolveBundlePath(name), prefix).ca,
          this.#openAuthority(prefix).trustedPem,
        );
      }
    }
  }

  #openAuthority(prefix: TlsPrefix): CertificateAuthority {
    return new CertificateAuthority(this.#directory, prefix);
  }
}

function selectCertificateProfile(
  { kind, hosts }: CertificateSubject,
  prefix: TlsPrefix,
): Pick<CertificateRequest, 'usage' | 'hosts'> {
  if (kind === 'client') return { usage: ['clientAuth'] };
  if (prefix === 'peer-') return { usage: ['serverAuth', 'clientAuth'], hosts };
  // Omit clientAuth, which would let a member's name act as a username.
  return { usage: ['serverAuth'], hosts: [...new Set([...hosts, 'localhost', '127.0.0.1'])] };
}
