/** Errors that indicate resource exhaustion in this process or host. They imply nothing about the remote side. */
const LOCAL_ERRORS: ReadonlySet<unknown> = new Set(['EMFILE', 'ENFILE', 'ENOBUFS', 'ENOMEM']);

/** Returns the code of a local error, searching `error` and its causes. */
export function findLocalError(error: unknown): string | undefined {
  if (!(error instanceof Error)) return undefined;
  const { code, syscall } = error as NodeJS.ErrnoException;
  // For `spawn`, EAGAIN means that the process limit was reached.
  if (LOCAL_ERRORS.has(code) || (code === 'EAGAIN' && syscall?.startsWith('spawn'))) return code;
  const causes: unknown[] = error instanceof AggregateError ? error.errors : [error.cause];
  return causes.map(findLocalError).find(Boolean);
}
