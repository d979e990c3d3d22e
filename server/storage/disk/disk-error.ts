/** Converts file system errors to messages for operators. */
import { GrpcStatus, RosterError } from '../../../core/errors.ts';

const FULL = new Set(['ENOSPC', 'EDQUOT']);

/** Returns the `code` of a system error, or '' for any other value. */
export function systemCode(error: unknown): string {
  return error instanceof Error && 'code' in error && typeof error.code === 'string' ? error.code : '';
}

export function isFullDisk(error: unknown): boolean {
  return FULL.has(systemCode(error));
}

/**
 * Creates a RosterError for a failed `action` (such as "write" or "create") on `path`. The code is NoSpace if the disk
 * is full or its quota is exceeded.
 */
export function diskError(action: string, path: string, error: unknown): RosterError {
  const code = systemCode(error);
  if (isFullDisk(error)) {
    const what = code === 'EDQUOT' ? 'disk quota exceeded' : 'no space left on the disk';
    return new RosterError('NoSpace', GrpcStatus.RESOURCE_EXHAUSTED, `cannot ${action} ${path}: ${what}`, {
      cause: error,
    });
  }
  const why = error instanceof Error ? error.message : String(error);
  return new RosterError('Other', GrpcStatus.INTERNAL, `cannot ${action} ${path}: ${why}`, { cause: error });
}
