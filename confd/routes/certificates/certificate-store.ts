/**
 * Keeps validated copies of the chosen certificates. The proxy reads only the copies, so neither a file that breaks nor an
 * unreachable store can fail its next reload or restart.
 */
import { existsSync } from 'node:fs';
import { mkdir, rename, rm } from 'node:fs/promises';
import { basename, join, resolve } from 'node:path';
import { type Certificate, parseCertificate } from '../../../lib/certificates/certificate.ts';
import { listCertificateFiles, readCertificateText } from '../../../lib/certificates/certificate-files.ts';
import { replaceFile } from '../../../lib/files/replace-file.ts';
import { toErrorMessage } from '../../../lib/log/log.ts';
import type { CertificateSource } from '../../../model/certificate-report.ts';
import { isPathOf, type RecordPath } from '../../../model/certificates/record-keys.ts';
import type { Validity } from '../../../model/certificates/validity.ts';
import { append } from '../../../model/grouping.ts';
import { toWildcard } from '../../../model/routes/route.ts';
import type { CertificateSet } from '../../templates/sources/routes.ts';
import { CertificateDirectory } from './certificate-directory.ts';
import { type CertificateCheck, CertificateScreen } from './certificate-screen.ts';
import { chooseCertificates } from './choice.ts';
import { digest } from './digest.ts';

const STORED_MARK = 'stored-';

export interface SourcedCertificate extends Certificate {
  readonly source: CertificateSource;
  /** Set if it is from the store. */
  readonly path?: RecordPath;
  /** The CA from which Roster ordered it. */
  readonly directory?: string;
  readonly isRevoked?: true;
}

interface CertificatePaths {
  /** `--certificate-dir` */
  readonly source: string | undefined;
  readonly copies: string;
}

/** Keyed by the path of the copy. */
type Certificates = Map<string, SourcedCertificate>;

export class CertificateStore {
  readonly #directory: CertificateDirectory | undefined;
  readonly #copiesDir: string;
  /** Set if nothing may be written. */
  readonly #isPreview: boolean;
  readonly #copies: Certificates = new Map();
  readonly #screen = new CertificateScreen();
  #fromDirectory: Certificates = new Map();
  /** The DNS names and certificates that Roster does not renew. */
  #external = new Map<string, Validity[]>();
  #copyByName: ReadonlyMap<string, string> = new Map();
  /** The source of the certificate that the proxy rejects, by DNS name. */
  #rejected: ReadonlyMap<string, CertificateSource> = new Map();
  #problems: readonly string[] = [];
  #summary: CertificateSet | undefined;

  constructor({ source, copies }: CertificatePaths, isPreview: boolean) {
    this.#directory = source === undefined ? undefined : new CertificateDirectory(source);
    this.#copiesDir = resolve(copies);
    this.#isPreview = isPreview;
  }

  get summary(): CertificateSet | undefined {
    return this.#summary;
  }

  get problems(): readonly string[] {
    return this.#problems;
  }

  /** The path of the certificate for each DNS name. A host that is better served by its wildcard is omitted. */
  get choices(): ReadonlyMap<string, string> {
    return this.#copyByName;
  }

  /** Keyed by path. */
  get copies(): ReadonlyMap<string, SourcedCertificate> {
    return this.#copies;
  }

  /** Returns the path of the certificate for a host or wildcard. */
  find(host: string): string | undefined {
    return this.#copyByName.get(host) ?? this.#copyByName.get(toWildcard(host));
  }

  findRejectedSource(host: string): CertificateSource | undefined {
    return this.#rejected.get(host) ?? this.#rejected.get(toWildcard(host));
  }

  /** Includes the certificates that were not chosen. */
  listExternal(host: string): Validity[] {
    return [host, toWildcard(host)].flatMap((name) => this.#external.get(name) ?? []);
  }

  /** Reads the copies of an earlier run. Never rejects. */
  async load(): Promise<void> {
    for (const files of await listCertificateFiles(this.#copiesDir).catch(() => [])) {
      const [copy] = files;
      const parsed = await readCertificateText(files).then(parseCertificate).catch(toErrorMessage);
      if (typeof parsed === 'string') {
        if (!this.#isPreview) await rm(copy).catch(() => {});
        continue;
      }
      const certificate = { ...parsed, source: 'directory' } as const;
      this.#copies.set(copy, certificate);
      if (this.#directory && !basename(copy).startsWith(STORED_MARK)) this.#fromDirectory.set(copy, certificate);
    }
  }

  /** Rereads the directory, and merges it with the certificates from the store. Never rejects. */
  async update(stored: ReadonlyMap<RecordPath, Certificate> = new Map(), check?: CertificateCheck): Promise<void> {
    const problems: string[] = [];
    const report = (error: unknown): void =>
      void problems.push(`cannot update the certificates: ${toErrorMessage(error)}`);
    await this.#readDirectory(problems).catch(report);
    const all = new Map(this.#fromDirectory);
    for (const [path, certificate] of stored) {
      const source = isPathOf(path, 'acme') ? 'acme' : 'imported';
      all.set(join(this.#copiesDir, `${STORED_MARK}${digest(path)}.pem`), { ...certificate, source, path });
    }
    if (check !== undefined) await this.#dropRejected(all, check, problems);
    const chosen = new Set(chooseCertificates(all, Date.now()).values());
    await this.#writeCopies(new Map([...all].filter(([copy]) => chosen.has(copy)))).catch(report);
    this.#problems = problems;
    this.#external = new Map();
    for (const certificate of all.values())
      if (certificate.source !== 'acme')
        for (const name of certificate.names) append(this.#external, name, certificate);
    this.#copyByName = chooseCertificates(this.#copies, Date.now());
    const contents = [...this.#copies].map(([copy, { pem }]) => copy + pem).sort();
    const summary = {
      directory: this.#copiesDir,
      digest: digest([...contents, ...[...this.#copyByName].sort()].join()),
    };
    this.#summary = contents.length === 0 ? undefined : summary;
  }

  async #readDirectory(problems: string[]): Promise<void> {
    const resolveCopy = (name: string): string => join(this.#copiesDir, `${digest(name)}.pem`);
    const found = await this.#directory?.read((name) => this.#fromDirectory.get(resolveCopy(name)), problems);
    this.#fromDirectory = new Map(
      [...(found ?? [])].map(([name, certificate]) => [resolveCopy(name), { ...certificate, source: 'directory' }]),
    );
  }

  /** A certificate that is in use is never dropped, and stays in use if its replacement is rejected. */
  async #dropRejected(all: Certificates, check: CertificateCheck, problems: string[]): Promise<void> {
    const added = [...all].filter(([copy, { pem }]) => this.#copies.get(copy)?.pem !== pem);
    const rejected = await this.#screen.findRejected(
      added.map(([, { pem }]) => pem),
      check,
    );
    this.#rejected = new Map(
      added.flatMap(([, { pem, names, source }]) => (rejected.has(pem) ? names.map((name) => [name, source]) : [])),
    );
    for (const [copy, { pem, names, source, path }] of added) {
      if (!rejected.has(pem)) continue;
      const previous = this.#copies.get(copy);
      if (previous === undefined) all.delete(copy);
      else all.set(copy, { ...previous, source, ...(path && { path }) });
      const effect = previous ? '; still using its last valid version' : '';
      problems.push(`the proxy rejects the ${source} certificate for ${names[0]}: ${rejected.get(pem)}${effect}`);
    }
  }

  async #writeCopies(desired: Certificates): Promise<void> {
    const isPreview = this.#isPreview;
    for (const [copy, certificate] of desired) {
      if (!isPreview && (this.#copies.get(copy)?.pem !== certificate.pem || !existsSync(copy))) {
        await mkdir(this.#copiesDir, { recursive: true, mode: 0o700 });
        // HAProxy loads every file in the directory, so the temporary file must be outside it.
        await replaceFile(`${this.#copiesDir}.new`, certificate.pem);
        await rename(`${this.#copiesDir}.new`, copy);
      }
      this.#copies.set(copy, certificate);
    }
    for (const copy of this.#copies.keys()) {
      if (desired.has(copy)) continue;
      if (!isPreview) await rm(copy, { force: true });
      this.#copies.delete(copy);
    }
  }
}
