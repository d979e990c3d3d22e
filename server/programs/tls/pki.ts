/** The directory managed by `roster tls`, which holds both CAs and a bundle for each member and user. */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import type { CertificateRequest } from '../../transport/tls/issue.ts';
import { bundleFiles, type Holder, readCertificate, readHolder, SIDES, type Side, sidesOf } from '../setup/bundle.ts';
import { setupError, writePrivate } from '../setup/files.ts';
import { Authority } from './authority.ts';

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

  get authorities(): Authority[] {
    return SIDES.map((side) => this.#authority(side));
  }

  /** Ignores renamed copies of bundles. */
  get holders(): Holder[] {
    return readdirSync(this.#directory)
      .sort()
      .flatMap((name) => this.find(name) ?? []);
  }

  find(name: string): Holder | undefined {
    const bundle = this.bundleOf(name);
    const holder = existsSync(bundleFiles(bundle).cert) ? readHolder(bundle) : undefined;
    return holder?.name === name ? holder : undefined;
  }

  bundleOf(name: string): string {
    return join(this.#directory, name);
  }

  /** Creates or replaces bundles, with new keys. */
  async issue(holders: readonly Holder[], days: number): Promise<void> {
    for (const { name, kind } of holders) {
      const existing = this.find(name)?.kind ?? kind;
      if (existing !== kind) throw setupError(`${name} already has a ${existing} certificate; choose another name`);
    }
    for (const holder of holders) {
      // Write the peer files first, so that a partially written member bundle never looks like a client bundle.
      for (const side of sidesOf(holder.kind).toReversed()) {
        const authority = this.#authority(side);
        const { cert, key } = await authority.issue({ subject: { CN: holder.name }, days, ...profile(holder, side) });
        const files = bundleFiles(this.bundleOf(holder.name), side);
        await writePrivate(files.ca, authority.trusted);
        await writePrivate(files.key, key);
        await writePrivate(files.cert, cert);
      }
    }
  }

  async startRotation(days: number): Promise<void> {
    for (const authority of this.authorities) await authority.startRotation(days);
    await this.#updateTrustFiles();
  }

  async finishRotation(): Promise<void> {
    const outdated = this.holders.filter(({ name, kind }) =>
      sidesOf(kind).some((side) => !this.#authority(side).hasSigned(readCertificate(this.bundleOf(name), side))),
    );
    if (outdated.length > 0) {
      const names = outdated.map(({ name }) => name).join(', ');
      throw setupError(`the old CA is still needed by ${names}; run roster tls renew first`);
    }
    for (const authority of this.authorities) await authority.finishRotation();
    await this.#updateTrustFiles();
  }

  async #updateTrustFiles(): Promise<void> {
    for (const { name, kind } of this.holders) {
      for (const side of sidesOf(kind)) {
        await writePrivate(bundleFiles(this.bundleOf(name), side).ca, this.#authority(side).trusted);
      }
    }
  }

  #authority(side: Side): Authority {
    return new Authority(this.#directory, side);
  }
}

function profile({ kind, hosts }: Holder, side: Side): Pick<CertificateRequest, 'usage' | 'hosts'> {
  if (kind === 'client') return { usage: ['clientAuth'] };
  if (side === 'peer-') return { usage: ['serverAuth', 'clientAuth'], hosts };
  // Omit clientAuth, which would let a member's name act as a username.
  return { usage: ['serverAuth'], hosts: [...new Set([...hosts, 'localhost', '127.0.0.1'])] };
}
