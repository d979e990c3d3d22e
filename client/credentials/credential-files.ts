/**
 * Certificate, password and token files for long-running clients. The files are reread for each connection or login, so
 * rotating them requires no restart.
 */
import { GrpcStatus, otherError } from '../../core/errors.ts';
import { decodeText } from '../../lib/files/decode-text.ts';
import {
  createFileReader,
  type ReloadOptions,
  unusableFileError,
  withFallback,
} from '../../lib/files/reloading-reader.ts';
import type { Pem } from '../../lib/tls/pem.ts';
import { PEM_FIELDS, PEM_LABELS, readPemFiles, type TlsFileOptions, type TlsPaths } from '../../lib/tls/pem-files.ts';
import { type JoinToken, parseJoinToken } from './join-token.ts';
import { looksLikeToken, parseApiToken } from './token-secret.ts';

/** Reads the files now and for each new connection. Empty paths are skipped. Throws if a file is unreadable now. */
export function readTlsFiles(paths: TlsPaths, options: TlsFileOptions = {}): Pem {
  const { labels = PEM_LABELS } = options;
  for (const field of PEM_FIELDS) if (paths[field]) assertIsPath(paths[field], labels[field]);
  return readPemFiles(paths, options);
}

/** Returns a function that reads the password, without its final line break. Throws if the file is unusable now. */
export function readPasswordFile(path: string, { onProblem }: ReloadOptions = {}): () => string {
  const read = createTextReader(path, 'the password file', parsePassword);
  return withFallback(read(), read, 'password', onProblem);
}

function parsePassword(text: string): string {
  const password = text.replace(/[\r\n]+$/, '');
  if (password === '') throw new Error('the file is empty');
  if (password.includes('\n')) throw new Error('the file has more than one line');
  return password;
}

/** Returns a function that reads the API token. Throws if the file is unusable now. */
export function readTokenFile(path: string, { onProblem }: ReloadOptions = {}): () => string {
  const read = createTextReader(path, 'the token file', (text) => parseApiToken(text, 'its content'));
  return withFallback(read(), read, 'token', onProblem);
}

/** Returns a function that reads the join token. Throws if the file is unusable now. */
export function readJoinFile(path: string, { onProblem }: ReloadOptions = {}): () => JoinToken {
  const read = createTextReader(path, 'the join file', parseJoinToken);
  return withFallback(read(), read, 'join token', onProblem);
}

function createTextReader<T>(path: string, label: string, parse: (text: string) => T): () => T {
  assertIsPath(path, label);
  const readBytes = createFileReader(path, label);
  return () => {
    const bytes = readBytes();
    try {
      return parse(decodeText(bytes));
    } catch (error) {
      throw unusableFileError(`cannot use ${label} ${path}`, error);
    }
  };
}

/** If PEM data or a token is passed as the path, the read error would leak it. */
function assertIsPath(path: unknown, label: string): void {
  if (typeof path !== 'string' || path.includes('-----BEGIN') || looksLikeToken(path)) {
    throw otherError(GrpcStatus.INVALID_ARGUMENT, `expected a file path for ${label}`);
  }
}
