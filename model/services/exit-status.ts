/** Interprets the exit status of a process or container, in which 128 + n stands for signal n. */

const [SIGINT, SIGKILL, SIGTERM] = [128 + 2, 128 + 9, 128 + 15];

export interface UnexplainedExit {
  readonly status: number;
  /** Whether every request to stop is noticed. Otherwise, only a failure status shows a crash. */
  readonly wasObserved: boolean;
  /** An instance with routes is a server. Any other may be a job that has finished. */
  readonly hasRoutes: boolean;
}

/** Only a person at a terminal sends SIGINT. */
export function isCrash({ status, wasObserved, hasRoutes }: UnexplainedExit): boolean {
  if (status === 0) return wasObserved && hasRoutes;
  return status === SIGTERM ? wasObserved : status !== SIGINT;
}

const HINTS: Readonly<Record<number, string>> = {
  0: ', although nobody asked it to stop',
  [SIGKILL]: ' (killed, possibly for lack of memory)',
  [SIGTERM]: ' (terminated by another process)',
};

export const describeCrash = (status: number): string => `exited with status ${status}${HINTS[status] ?? ''}`;
