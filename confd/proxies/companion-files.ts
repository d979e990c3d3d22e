/** Provides what a proxy's configuration needs on disk: space, lookup tables, Caddy's certificates and the counts file. */
import { basename, join } from 'node:path';
import { resolveCertificateFolder, writeCertificateFolder } from './caddy/certificate-folder.ts';
import type { ProxyOptions } from './common/settings.ts';
import { chooseCountsFile } from './counts-file.ts';
import { DiskReserve } from './disk-reserve.ts';
import { resolveLookupFile, writeLookupFile } from './haproxy/lookup-files.ts';
import type { ProxyTarget, ProxyTemplateSettings } from './proxy-target.ts';

function createReserve(
  { dest, proxy }: ProxyTarget,
  { stateDir, noop }: ProxyTemplateSettings,
): DiskReserve | undefined {
  if (stateDir === undefined || noop) return undefined;
  return proxy?.standalone === undefined ? new DiskReserve(stateDir, dest) : DiskReserve.inRunDir(dest);
}

export class CompanionFiles {
  readonly #target: ProxyTarget;
  readonly #settings: ProxyTemplateSettings;
  readonly #reserve: DiskReserve | undefined;
  #countsProblem: string | undefined;
  #exportedDigest: string | undefined = '';

  constructor(target: ProxyTarget, settings: ProxyTemplateSettings) {
    this.#target = target;
    this.#settings = settings;
    this.#reserve = createReserve(target, settings);
  }

  /** Called with each output, before it is written. */
  makeRoom(output: Buffer): void {
    this.#reserve?.makeRoom(this.#target.dest, output);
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
  readonly saveTable = (text: string, extension: string): string => {
    const { dest } = this.#target;
    const path = resolveLookupFile(dest, text, extension);
    if (this.#settings.noop) return path;
    this.#reserve?.makeRoom(path, text);
    return writeLookupFile(dest, text, extension);
  };

  /** Returns the directory from which Caddy loads the certificates, or '' if there are none. */
  readonly exportCertificates = (): string => {
    const { catalog, noop } = this.#settings;
    const { summary, copies } = catalog?.routes.https?.store ?? {};
    if (this.#target.proxy?.standalone !== undefined || copies === undefined) return summary?.directory ?? '';
    const folder = resolveCertificateFolder(this.#target.dest);
    if (!noop && summary?.digest !== this.#exportedDigest) {
      for (const [path, { pem }] of copies) this.#reserve?.makeRoom(join(folder, basename(path)), pem);
      writeCertificateFolder(folder, copies);
    }
    this.#exportedDigest = summary?.digest;
    return summary === undefined ? '' : folder;
  };
}
