/** The sandbox's init process: runs the trial passed as its argument and prints the result as JSON. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, writeSync } from 'node:fs';
import { TRIAL_DIRECTORY } from '../routes/trial.ts';
import { measure } from './measure.ts';
import type { CountingTrial } from './trial.ts';

if (process.pid !== 1) throw new Error('a trial needs its own namespaces; run npm run bench -- counting');

// The pipe closes when the benchmark exits, even after SIGKILL.
process.stdin.on('end', () => process.exit(1)).resume();
Object.assign(process.env, { HOME: TRIAL_DIRECTORY, TMPDIR: TRIAL_DIRECTORY });
execFileSync('ip', ['link', 'set', 'lo', 'up']);
// Hides the host's logs from nginx.
execFileSync('mount', ['-t', 'tmpfs', '-o', 'mode=755', 'tmpfs', '/var/log']);
mkdirSync('/var/log/nginx');

writeSync(1, JSON.stringify(await measure(JSON.parse(process.argv[2]!) as CountingTrial)));
process.exit();
