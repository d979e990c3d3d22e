/** Converts file system errors to messages for operators. */
import { GrpcStatus, RosterError } from '../../../core/errors.ts';

const DISK_FULL_CODES = new Set(['ENOSPC', 'EDQUOT']);

/** Returns the `code` of a system error, or '' for any other value. */
export function getErrorCode(error: unknown): string {
  return error instanceof Error && 'code' in error && typeof error.code === 'string' ? error.code : '';
}

export function isDiskFullError(error: unknown): boolean {
  return DISK_FULL_CODES.has(getErrorCode(error));
}

/**
 * Creates a RosterError for a failed `action` (such as "write" or "create") on `path`. The code is NoSpace if the disk
 * is full or its quota is exceeded.
 */
export function diskError(action: string, path: string, error: unknown): RosterError {
  const code = getErrorCode(error);
  if (isDiskFullError(error)) {
    const problem = code === 'EDQUOT' ? 'disk quota exceeded' : 'no space left on the disk';
    return new RosterError('NoSpace', GrpcStatus.RESOURCE_EXHAUSTED, `cannot ${action} ${path}: ${problem}`, {
      cause: error,
    });
  }
  const reason = error instanceof Error ? error.message : String(error);
  return new RosterError('Other', GrpcStatus.INTERNAL, `cannot ${action} ${path}: ${reason}`, { cause: error });
}
