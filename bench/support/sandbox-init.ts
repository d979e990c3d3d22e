/** The start and the end of a sandbox's init process. */
import { execFileSync } from 'node:child_process';
import { writeSync } from 'node:fs';

/** Runs the trial that is this process's argument, with its files in `directory`, and prints the result as JSON. */
export async function runAsInit<Trial>(
  benchmark: string,
  directory: string,
  measure: (trial: Trial) => Promise<unknown>,
): Promise<never> {
  if (process.pid !== 1) throw new Error(`a trial needs its own namespaces; run npm run bench -- ${benchmark}`);
  // The pipe closes when the benchmark exits, even after SIGKILL.
  process.stdin.on('end', () => process.exit(1)).resume();
  Object.assign(process.env, { HOME: directory, TMPDIR: directory });
  execFileSync('ip', ['link', 'set', 'lo', 'up']);
  writeSync(1, JSON.stringify(await measure(JSON.parse(process.argv[2]!) as Trial)));
  process.exit();
}
