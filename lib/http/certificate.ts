/** Loads a listener's certificate from files. Replaced files take effect without a restart. */
import { readFileSync } from 'node:fs';
import { createSecureContext, type Server } from 'node:tls';
import { type Logger, toErrorMessage } from '../log/log.ts';
import { buildTrustOptions } from '../tls/trust-anchors.ts';

/** How often the files are reread, in milliseconds. */
const RELOAD_INTERVAL_MS = 10_000;

/** Paths of PEM files. */
export interface TlsFiles {
  readonly cert: string;
  readonly key: string;
  /** The CAs that sign client certificates. If absent, clients need no certificate. */
  readonly clientCa?: string | undefined;
}

/** The file contents and the minimum accepted TLS version. */
interface TlsContents {
  readonly cert: string;
  readonly key: string;
  readonly ca?: string;
  readonly minVersion: 'TLSv1.2';
}

/** Throws if a file cannot be read or the key does not match the certificate. */
export function readTls({ cert, key, clientCa }: TlsFiles): TlsContents {
  const ca = clientCa === undefined ? undefined : readFileSync(clientCa, 'utf8');
  // Node would fall back to the system's CAs, and so accept almost every public certificate.
  if (ca?.includes('CERTIFICATE-----') === false) throw new Error(`${clientCa} contains no certificate in PEM format`);
  const keyPair = { cert: readFileSync(cert, 'utf8'), key: readFileSync(key, 'utf8') };
  const options: TlsContents = { ...keyPair, ...(ca && buildTrustOptions(ca)), minVersion: 'TLSv1.2' };
  createSecureContext(options);
  return options;
}

/** Reloads the certificate of `server` whenever its files change, until the server closes. */
export function watchTlsFiles(server: Server, files: TlsFiles, log: Logger): void {
  let currentPem = joinPem(readTls(files));
  let lastError = '';
  const timer = setInterval(() => {
    try {
      const options = readTls(files);
      lastError = '';
      const text = joinPem(options);
      if (text === currentPem) return;
      server.setSecureContext(options);
      currentPem = text;
      log.info({ file: files.cert }, 'loaded the new certificate');
    } catch (error) {
      const reason = toErrorMessage(error);
      if (reason !== lastError) log.warn({ reason }, 'cannot load the new certificate; still using the previous one');
      lastError = reason;
    }
  }, RELOAD_INTERVAL_MS);
  timer.unref();
  server.once('close', () => clearInterval(timer));
}

const joinPem = ({ cert, key, ca }: TlsContents): string => [cert, key, ca].join('\n');
