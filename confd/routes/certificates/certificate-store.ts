/**
 * Keeps validated copies of the certificates in a directory. The proxy reads only the copies, so a file that breaks
 * later cannot fail its next reload or restart, and its host keeps the last usable certificate.
 */
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, rename, rm } from 'node:fs/promises';
import { join, relative, resolve } from 'node:path';
import { type Certificate, parseCertificate } from '../../../lib/certificates/certificate.ts';
import {
  type CertificateFiles,
  listCertificateFiles,
  readCertificateText,
  readVersion,
} from '../../../lib/certificates/certificate-files.ts';
import type { CertificateSet } from '../../../lib/go-template/routes.ts';
import { type Logger, toErrorMessage } from '../../../lib/host/log.ts';
import { replaceFile } from '../../../lib/host/replace-file.ts';
import { ScheduledTask } from '../../../lib/host/scheduled-task.ts';
import { CERTIFICATES_MAX } from '../../../model/certificates/records.ts';
import { parseHost, toWildcard } from '../../../model/routes/route.ts';

/** Polling also notices renewals behind symbolic links. */
export const SCAN_INTERVAL_MS = 5_000;

export interface CertificateStoreDeps {
  /** Set if nothing may be written. */
  readonly isPreview: boolean;
  readonly log: Logger;
  onChange(): void;
}

/** Keyed by the path of the copy. */
type Certificates = ReadonlyMap<string, Certificate>;

const digest = (text: string): string => createHash('sha256').update(text).digest('hex').slice(0, 16);

export class CertificateStore {
  readonly #source: string;
  readonly #copiesDir: string;
  readonly #deps: CertificateStoreDeps;
  readonly #scanner = new ScheduledTask(() => this.#rescan(), { unref: true });
  readonly #copies = new Map<string, Certificate>();
  #parsed = new Map<string, { readonly version: string; readonly certificate: Certificate }>();
  #copyByName: ReadonlyMap<string, string> = new Map();
  #problems: readonly string[] = [];
  #summary: CertificateSet | undefined;

  constructor({ source, copies }: { source: string; copies: string }, deps: CertificateStoreDeps) {
    this.#source = resolve(source);
    this.#copiesDir = resolve(copies);
    this.#deps = deps;
  }

  get summary(): CertificateSet | undefined {
    return this.#summary;
  }

  get problems(): readonly string[] {
    return this.#problems;
  }

  /** The DNS names of the usable certificates. */
  get names(): string[] {
    return [...this.#copyByName.keys()];
  }

  /** The certificate for each DNS name. A host that is better served by its wildcard is omitted. */
  get choices(): ReadonlyMap<string, string> {
    return this.#copyByName;
  }

  /** Returns the path of the certificate for a host or wildcard. */
  find(host: string): string | undefined {
    return this.#copyByName.get(host) ?? this.#copyByName.get(toWildcard(host));
  }

  /** Never rejects. */
  async start(): Promise<void> {
    for (const files of await listCertificateFiles(this.#copiesDir).catch(() => [])) {
      const certificate = await readCertificateText(files).then(parseCertificate).catch(toErrorMessage);
      if (typeof certificate !== 'string') this.#copies.set(files[0], certificate);
      else if (!this.#deps.isPreview) await rm(files[0]).catch(() => {});
    }
    await this.#scan();
  }

  close(): Promise<void> {
    return this.#scanner.close();
  }

  async #rescan(): Promise<void> {
    const describe = (): string => JSON.stringify([this.#summary, this.#problems]);
    const before = describe();
    await this.#scan();
    if (describe() !== before) this.#deps.onChange();
  }

  async #scan(): Promise<void> {
    const problems: string[] = [];
    try {
      const found = await this.#readSource(problems);
      const preferred = new Set(indexByName(found).values());
      await this.#writeCopies(new Map([...found].filter(([copy]) => preferred.has(copy))));
    } catch (error) {
      problems.push(`cannot update the certificates: ${toErrorMessage(error)}`);
    }
    for (const { names, validToMs } of this.#copies.values()) {
      if (validToMs < Date.now()) problems.push(`the certificate for ${names[0]} has expired`);
    }
    for (const problem of problems) {
      if (!this.#problems.includes(problem)) this.#deps.log.warn({ problem }, 'certificate problem');
    }
    this.#problems = problems;
    this.#copyByName = indexByName(this.#copies);
    const contents = [...this.#copies].map(([copy, { pem }]) => copy + pem).sort();
    const summary = {
      directory: this.#copiesDir,
      digest: digest([...contents, ...[...this.#copyByName].sort()].join()),
    };
    this.#summary = contents.length === 0 ? undefined : summary;
    this.#scanner.runIn(SCAN_INTERVAL_MS);
  }

  async #readSource(problems: string[]): Promise<Certificates> {
    const all = await listCertificateFiles(this.#source);
    if (all.length > CERTIFICATES_MAX) problems.push(`only the first ${CERTIFICATES_MAX} certificates are used`);
    const found = new Map<string, Certificate>();
    for (const files of all.slice(0, CERTIFICATES_MAX)) {
      const copy = join(this.#copiesDir, `${digest(relative(this.#source, files[0]))}.pem`);
      try {
        found.set(copy, await this.#read(files));
      } catch (error) {
        const previous = this.#copies.get(copy);
        if (previous !== undefined) found.set(copy, previous);
        problems.push(`${files[0]}: ${toErrorMessage(error)}${previous ? '; still using its last valid version' : ''}`);
      }
    }
    const present = new Set(all.map(([file]) => file));
    this.#parsed = new Map([...this.#parsed].filter(([file]) => present.has(file)));
    return found;
  }

  async #read(files: CertificateFiles): Promise<Certificate> {
    const version = await readVersion(files);
    const cached = this.#parsed.get(files[0]);
    if (cached?.version === version) return cached.certificate;
    const certificate = parseCertificate(await readCertificateText(files));
    this.#parsed.set(files[0], { version, certificate });
    return certificate;
  }

  async #writeCopies(desired: Certificates): Promise<void> {
    const { isPreview } = this.#deps;
    for (const [copy, certificate] of desired) {
      if (this.#copies.get(copy)?.pem === certificate.pem && (isPreview || existsSync(copy))) continue;
      if (!isPreview) {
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

/**
 * Maps each DNS name to its certificate: a valid one before one that has expired or is not valid yet, then an exact name
 * before a wildcard, then the latest expiry. A host whose wildcard wins is omitted.
 */
function indexByName(certificates: Certificates): Map<string, string> {
  const nowMs = Date.now();
  const isValid = (copy: string | undefined): boolean => {
    const { validFromMs = 0, validToMs = 0 } = certificates.get(copy ?? '') ?? {};
    return validFromMs <= nowMs && nowMs <= validToMs;
  };
  const ascending = [...certificates].sort(
    ([a, first], [b, second]) =>
      Number(isValid(a)) - Number(isValid(b)) || first.validToMs - second.validToMs || (a < b ? -1 : 1),
  );
  const best = new Map(ascending.flatMap(([copy, { names }]) => names.map((name) => [name, copy] as const)));
  const isChosen = ([name, copy]: [string, string]): boolean =>
    parseHost(name) === name && (isValid(copy) || !isValid(best.get(toWildcard(name))));
  return new Map([...best].filter(isChosen));
}
