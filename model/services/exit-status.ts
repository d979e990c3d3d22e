/** Interprets the exit status of a process or container, in which 128 + n stands for signal n. */

const [SIGINT, SIGKILL, SIGTERM] = [128 + 2, 128 + 9, 128 + 15];

/** Only someone who wants a process to stop sends it SIGINT or SIGTERM. */
export const isCrashStatus = (status: number): boolean => status !== 0 && status !== SIGINT && status !== SIGTERM;

export const describeCrash = (status: number): string =>
  `crashed with exit status ${status}${status === SIGKILL ? ' (killed, possibly for lack of memory)' : ''}`;
