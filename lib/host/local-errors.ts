/** Errors that mean that this process or host has run out of a resource. They say nothing about the other side. */
const LOCAL_ERRORS: ReadonlySet<unknown> = new Set(['EMFILE', 'ENFILE', 'ENOBUFS', 'ENOMEM']);

/** Returns the code of such an error, also if it is only a cause of `error`. */
export function findLocalError(error: unknown): string | undefined {
  if (!(error instanceof Error)) return undefined;
  const { code, syscall } = error as NodeJS.ErrnoException;
  // For `spawn`, EAGAIN is the limit on processes.
  if (LOCAL_ERRORS.has(code) || (code === 'EAGAIN' && syscall?.startsWith('spawn'))) return code;
  const causes: unknown[] = error instanceof AggregateError ? error.errors : [error.cause];
  return causes.map(findLocalError).find(Boolean);
}
