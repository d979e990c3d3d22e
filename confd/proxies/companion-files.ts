/** Provides the files that a proxy's configuration refers to: lookup tables, Caddy's certificates and the counts file. */
import { resolveCertificateFolder, writeCertificateFolder } from './caddy/certificate-folder.ts';
import type { ProxyOptions } from './common/settings.ts';
import { chooseCountsFile } from './counts-file.ts';
import { resolveLookupFile, writeLookupFile } from './haproxy/lookup-files.ts';
import type { ProxyTarget, ProxyTemplateSettings } from './proxy-target.ts';

export class CompanionFiles {
  readonly #target: ProxyTarget;
  readonly #settings: ProxyTemplateSettings;
  #countsProblem: string | undefined;
  #exportedDigest: string | undefined = '';

  constructor(target: ProxyTarget, settings: ProxyTemplateSettings) {
    this.#target = target;
    this.#settings = settings;
  }

  /** Returns where the proxy logs requests for counting, or '' if it does not. */
  chooseCountsFile(proxy: ProxyOptions, isSupported: boolean): string {
    const { log, noop, onOutput, catalog } = this.#settings;
    const { countsFile: configured } = this.#target;
    // A template without the field may have the directives for a hand-written one.
    if (!isSupported) return configured ?? '';
    // Without a catalog, the configuration is only being checked.
    const { path, problem } = chooseCountsFile(proxy, configured, noop || Boolean(onOutput) || catalog === undefined);
    if (problem !== undefined && problem !== this.#countsProblem) {
      const message = 'cannot count the requests, so failing instances go unnoticed; fix this, or set counts_file';
      log.warn({ reason: problem }, message);
    }
    this.#countsProblem = problem;
    return path;
  }

  /** Returns the path of a file with the text. */
  readonly saveTable = (text: string, extension: string): string =>
    (this.#settings.noop ? resolveLookupFile : writeLookupFile)(this.#target.dest, text, extension);

  /** Returns the directory from which Caddy loads the certificates, or '' if there are none. */
  readonly exportCertificates = (): string => {
    const { catalog, noop } = this.#settings;
    const { summary, copies } = catalog?.routes.https?.store ?? {};
    if (this.#target.proxy?.standalone !== undefined || copies === undefined) return summary?.directory ?? '';
    const folder = resolveCertificateFolder(this.#target.dest);
    if (!noop && summary?.digest !== this.#exportedDigest) writeCertificateFolder(folder, copies);
    this.#exportedDigest = summary?.digest;
    return summary === undefined ? '' : folder;
  };
}
