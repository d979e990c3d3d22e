/** Rereads a file on every use, and keeps its last usable contents while it is being replaced. */
import { statSync } from 'node:fs';
import { GrpcStatus, otherError } from '../../core/errors.ts';
import { toErrorMessage } from '../log/log.ts';
import { readSmallFileSync } from './read-file.ts';

/** Options for credentials that are reread from files. */
export interface ReloadOptions {
  /**
   * Called once per problem when the files have become unusable, for example halfway through a renewal. The previous
   * contents stay in use. Default: a process warning.
   */
  onProblem?: ((message: string) => void) | undefined;
}

/** Caches the contents of a pipe, as in `--key <(command)`, because a pipe can be read only once. */
export function createFileReader(path: string, label: string): () => Buffer {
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

/** Returns a function that calls `read`, and keeps the previous result if it throws. */
export function withFallback<T>(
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

export const unusableFileError = (text: string, cause: unknown): Error =>
  otherError(GrpcStatus.FAILED_PRECONDITION, `${text}: ${toErrorMessage(cause)}`, { cause });
