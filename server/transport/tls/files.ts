/**
 * Reloads TLS files without a restart. Polls them every half second and applies a change once the files have stopped
 * changing and are all valid. If they are invalid, it keeps the previous credentials and logs the reason once.
 */
import { X509Certificate } from 'node:crypto';
import { stat } from 'node:fs/promises';
import type { Logger } from '../../config/log.ts';
import { readCredentials, type TlsCredentialPaths, type TlsCredentials } from './credentials.ts';
import type { TlsPolicy } from './policy.ts';
import { Tls } from './tls.ts';

/** Polling interval. A change takes effect after two to three intervals. */
export const CHECK_INTERVAL_MS = 500;

export interface WatchedTlsFiles {
  readonly tls: Tls;
  /** Stops checking the files. */
  close(): void;
}

/** Reads the files. Rejects with a RosterError that names the unusable file. */
export async function openTlsFiles(
  paths: TlsCredentialPaths,
  policy: Partial<TlsPolicy>,
  log: Logger,
  intervalMs: number = CHECK_INTERVAL_MS,
): Promise<WatchedTlsFiles> {
  const files = [...new Set(Object.values(paths))].filter((path) => path !== '');
  // Computed before reading the files so that a change during the read is detected.
  const seen = await computeSignature(files);
  const tls = new Tls(policy, await readCredentials(paths));
  warnAboutValidity(tls.credentials, paths, log);
  const watch = new TlsFileWatcher(tls, paths, files, log, seen);
  const timer = setInterval(() => void watch.check(), intervalMs);
  return {
    tls,
    close() {
      clearInterval(timer);
      watch.closed = true;
    },
  };
}

class TlsFileWatcher {
  closed = false;
  readonly #tls: Tls;
  readonly #paths: TlsCredentialPaths;
  readonly #files: readonly string[];
  readonly #log: Logger;
  /** Signature of the files when they were last read, whether or not they were valid. */
  #lastReadSignature: string;
  #lastPolledSignature: string;
  #checking = false;
  #lastLoggedError = '';

  constructor(tls: Tls, paths: TlsCredentialPaths, files: readonly string[], log: Logger, seen: string) {
    this.#tls = tls;
    this.#paths = paths;
    this.#files = files;
    this.#log = log;
    this.#lastReadSignature = seen;
    this.#lastPolledSignature = seen;
  }

  async check(): Promise<void> {
    if (this.#checking) return;
    this.#checking = true;
    const signature = await computeSignature(this.#files);
    // A write may still be in progress, so only read the files once they have been stable for a full interval.
    const isStable = signature === this.#lastPolledSignature;
    this.#lastPolledSignature = signature;
    if (isStable && signature !== this.#lastReadSignature) await this.#reload(signature);
    this.#checking = false;
  }

  async #reload(signature: string): Promise<void> {
    this.#lastReadSignature = signature;
    try {
      const credentials = await readCredentials(this.#paths);
      if (this.closed) return;
      this.#tls.replace(credentials);
      this.#lastLoggedError = '';
      this.#tls.reloadError = undefined;
      this.#log.info({ files: this.#files, ...toLogFields(credentials) }, 'TLS files reloaded');
      warnAboutValidity(credentials, this.#paths, this.#log);
    } catch (error) {
      const reason = (error as Error).message;
      if (reason === this.#lastLoggedError || this.closed) return;
      this.#lastLoggedError = reason;
      this.#tls.reloadError = reason;
      this.#log.warn({ reason }, 'cannot use the changed TLS files; keeping the previous certificates');
    }
  }
}

/** The signature changes whenever a file is modified or replaced, or a symlink is retargeted. */
async function computeSignature(files: readonly string[]): Promise<string> {
  const parts = files.map(async (file) => {
    try {
      const { dev, ino, size, mtimeNs, ctimeNs } = await stat(file, { bigint: true });
      return [dev, ino, size, mtimeNs, ctimeNs].join();
    } catch (error) {
      return (error as NodeJS.ErrnoException).code ?? 'unknown';
    }
  });
  return (await Promise.all(parts)).join(' ');
}

function toLogFields({ own, ca }: TlsCredentials): Record<string, unknown> {
  const certificate = own === undefined ? undefined : new X509Certificate(own.cert);
  return {
    ...(certificate && { serial: certificate.serialNumber, 'valid-to': certificate.validTo }),
    ...(ca && { authorities: ca.length }),
  };
}

/** Warns if the certificate is expired or not yet valid, or if the revocation list is out of date. */
function warnAboutValidity(
  { own, revoked }: TlsCredentials,
  { certFile, crlFile }: TlsCredentialPaths,
  log: Logger,
): void {
  const nowMs = Date.now();
  if (own !== undefined) {
    const { validTo, validFrom } = new X509Certificate(own.cert);
    if (Date.parse(validTo) < nowMs)
      log.warn({ file: certFile, 'valid-to': validTo }, 'the TLS certificate has expired');
    if (Date.parse(validFrom) > nowMs) {
      log.warn({ file: certFile, 'valid-from': validFrom }, 'the TLS certificate is not valid yet');
    }
  }
  if (revoked !== undefined && revoked.nextUpdateMs < nowMs) {
    log.warn(
      { file: crlFile },
      'the certificate revocation list is out of date; the certificates it lists are still rejected',
    );
  }
}
