/** Operating system limitations. Only Linux is tested. */
import { GrpcStatus, otherError } from '../../core/errors.ts';

/** On Windows, Node.js can neither sync a directory nor listen on a socket in one. */
export function requireSupportedPlatform(program: string, platform = process.platform): void {
  if (platform !== 'win32') return;
  throw otherError(GrpcStatus.FAILED_PRECONDITION, `${program} cannot run on Windows; use WSL 2 or a Linux container`);
}

/** The log relies on O_DSYNC. On macOS, only F_FULLFSYNC flushes the drive's cache. */
export function findDurabilityWarning(platform = process.platform): string | undefined {
  if (platform !== 'darwin') return undefined;
  return "on macOS, writes are not flushed from the drive's cache, so a power failure can lose acknowledged writes; use Linux in production";
}
