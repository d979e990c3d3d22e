/**
 * Certificate, password and token files for long-running clients. The files are reread for each connection or login, so
 * rotating them requires no restart.
 */
import { statSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { GrpcStatus, otherError } from '../../core/errors.ts';
import { decodeText } from '../../core/util/decode-text.ts';
import { readSmallFileSync } from '../../lib/files/read-file.ts';
import { toErrorMessage } from '../../lib/log/log.ts';
import { checkPem, type Pem } from '../../lib/tls/pem.ts';
import { type JoinToken, parseJoinToken } from './join-token.ts';
import { looksLikeToken, parseApiToken } from './token-secret.ts';

const PEM_FIELDS = ['ca', 'cert', 'key'] as const;
/** The CA certificates, the client certificate, or its private key. */
type PemField = (typeof PEM_FIELDS)[number];

/** The paths of the PEM files to read. Missing and empty paths are skipped. */
export type TlsPaths = { readonly [Field in PemField]?: string | undefined };

/** Options for credentials that are reread from files. */
export interface ReloadOptions {
  /**
   * Called once per problem when the files have become unusable, for example halfway through a renewal. The previous
   * contents stay in use. Default: a process warning.
   */
  onProblem?: ((message: string) => void) | undefined;
}

export interface TlsFileOptions extends ReloadOptions {
  /** How error messages refer to each file, for example by its flag. */
  labels?: Readonly<Record<PemField, string>>;
  /** Throws if renewed files must not be used. */
  check?: (pem: Pem) => void;
}

const LABELS = { ca: 'the CA certificate', cert: 'the client certificate', key: 'the private key' };

/** Reads the files now and for each new connection. Empty paths are skipped. Throws if a file is unreadable now. */
export function readTlsFiles(paths: TlsPaths, { labels = LABELS, check, onProblem }: TlsFileOptions = {}): Pem {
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

/** Caches the contents of a pipe, as in `--key <(command)`, because a pipe can be read only once. */
function createFileReader(path: string, label: string): () => Buffer {
  // If PEM data or a token is passed as the path, the read error would leak it.
  if (typeof path !== 'string' || path.includes('-----BEGIN') || looksLikeToken(path)) {
    throw otherError(GrpcStatus.INVALID_ARGUMENT, `expected a file path for ${label}`);
  }
  let piped: Buffer | undefined;
  return () => {
    try {
      if (piped === undefined && !statSync(path).isFile()) piped = readSmallFileSync(path);
      return piped ?? readSmallFileSync(path);
    } catch (error) {
      throw unusableFileError(`cannot read ${label}`, error);
    }
  };
}

function withFallback<T>(
  first: T,
  read: (previous: T) => T,
  label: string,
  onProblem: ReloadOptions['onProblem'] = (message) => process.emitWarning(message, 'RosterWarning'),
): () => T {
  let current = first;
  let reported = '';
  return () => {
    try {
      current = read(current);
      reported = '';
    } catch (error) {
      const reason = toErrorMessage(error);
      if (reason !== reported) onProblem(`still using the previous ${label}: ${reason}`);
      reported = reason;
    }
    return current;
  };
}

const unusableFileError = (text: string, cause: unknown): Error =>
  otherError(GrpcStatus.FAILED_PRECONDITION, `${text}: ${toErrorMessage(cause)}`, { cause });
