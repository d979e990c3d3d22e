/** Keeps a failed write to stdout or stderr from deciding a command's exit code. */

/** The reader has exited, as in `COMMAND | head`. The last two codes come from sockets. */
const CLOSED_PIPE_CODES: readonly (string | undefined)[] = ['EPIPE', 'ECONNRESET', 'ENOTCONN'];

/**
 * Discards output that has no reader, so that the command finishes and exits with its own code. If output is lost for
 * another reason, such as a full disk, prints an error that starts with `label`, and turns exit code 0 into 1.
 */
export function handleOutputErrors(label: string): void {
  let hasLostOutput = false;
  process.stderr.on('error', () => {});
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (hasLostOutput || CLOSED_PIPE_CODES.includes(error.code)) return;
    hasLostOutput = true;
    process.stderr.write(`${label}: cannot write to standard output: ${error.message}\n`);
    process.once('exit', (code) => {
      if (code === 0) process.exitCode = 1;
    });
  });
}
