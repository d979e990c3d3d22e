/** A client's CA, certificate and key files. They are reread for each connection, so renewing them requires no restart. */
import { isDeepStrictEqual } from 'node:util';
import { createFileReader, type ReloadOptions, withFallback } from '../files/reloading-reader.ts';
import { checkPem, type Pem } from './pem.ts';

export const PEM_FIELDS = ['ca', 'cert', 'key'] as const;
/** The CA certificates, the client certificate, or its private key. */
type PemField = (typeof PEM_FIELDS)[number];

/** The paths of the PEM files to read. Missing and empty paths are skipped. */
export type TlsPaths = { readonly [Field in PemField]?: string | undefined };

export interface TlsFileOptions extends ReloadOptions {
  /** How error messages refer to each file, for example by its flag. */
  labels?: Readonly<Record<PemField, string>>;
  /** Throws if renewed files must not be used. */
  check?: (pem: Pem) => void;
}

export const PEM_LABELS = { ca: 'the CA certificate', cert: 'the client certificate', key: 'the private key' };

/** Reads the files now and for each new connection. Empty paths are skipped. Throws if a file is unreadable now. */
export function readPemFiles(paths: TlsPaths, { labels = PEM_LABELS, check, onProblem }: TlsFileOptions = {}): Pem {
  const files = PEM_FIELDS.flatMap((field) => {
    const path = paths[field];
    return path ? [{ field, read: createFileReader(path, labels[field]) }] : [];
  });
  if (files.length === 0) return {};
  const read = (): Pem => Object.fromEntries(files.map((file) => [file.field, file.read()]));
  const first = read();
  const readRenewed = (previous: Pem): Pem => {
    const pem = read();
    if (isDeepStrictEqual(pem, previous)) return previous;
    checkPem(pem);
    check?.(pem);
    return pem;
  };
  return { ...first, reload: withFallback(first, readRenewed, 'TLS files', onProblem) };
}
