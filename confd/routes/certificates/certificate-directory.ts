/** Reads `--certificate-dir`. A file that breaks keeps its last valid version. */
import { relative, resolve } from 'node:path';
import { type Certificate, parseCertificate } from '../../../lib/certificates/certificate.ts';
import {
  type CertificateFiles,
  listCertificateFiles,
  readCertificateText,
  readVersion,
} from '../../../lib/certificates/certificate-files.ts';
import { toErrorMessage } from '../../../lib/log/log.ts';
import { CERTIFICATES_MAX } from '../../../model/certificates/records.ts';

export class CertificateDirectory {
  readonly #path: string;
  #parsed = new Map<string, { readonly version: string; readonly certificate: Certificate }>();

  constructor(path: string) {
    this.#path = resolve(path);
  }

  /** The result and `findPrevious` use paths within the directory. Rejects if the directory cannot be read. */
  async read(
    findPrevious: (name: string) => Certificate | undefined,
    problems: string[],
  ): Promise<Map<string, Certificate>> {
    const all = await listCertificateFiles(this.#path);
    if (all.length > CERTIFICATES_MAX) problems.push(`only the first ${CERTIFICATES_MAX} certificates are used`);
    const found = new Map<string, Certificate>();
    for (const files of all.slice(0, CERTIFICATES_MAX)) {
      const name = relative(this.#path, files[0]);
      try {
        found.set(name, await this.#readFiles(files));
      } catch (error) {
        const previous = findPrevious(name);
        if (previous !== undefined) found.set(name, previous);
        problems.push(`${files[0]}: ${toErrorMessage(error)}${previous ? '; still using its last valid version' : ''}`);
      }
    }
    const present = new Set(all.map(([file]) => file));
    this.#parsed = new Map([...this.#parsed].filter(([file]) => present.has(file)));
    return found;
  }

  async #readFiles(files: CertificateFiles): Promise<Certificate> {
    const version = await readVersion(files);
    const cached = this.#parsed.get(files[0]);
    if (cached?.version === version) return cached.certificate;
    const certificate = parseCertificate(await readCertificateText(files));
    this.#parsed.set(files[0], { version, certificate });
    return certificate;
  }
}
