/** The sandbox's init process: runs the trial passed as its argument and prints the result as JSON. */
import { execFileSync } from 'node:child_process';
import { writeSync } from 'node:fs';
import { measure } from './measure.ts';
import { type RoutingTrial, TRIAL_DIRECTORY } from './trial.ts';

if (process.pid !== 1) throw new Error('a trial needs its own namespaces; run npm run bench -- routes');

// The pipe closes when the benchmark exits, even after SIGKILL.
process.stdin.on('end', () => process.exit(1)).resume();
Object.assign(process.env, { HOME: TRIAL_DIRECTORY, TMPDIR: TRIAL_DIRECTORY });
execFileSync('ip', ['link', 'set', 'lo', 'up']);

writeSync(1, JSON.stringify(await measure(JSON.parse(process.argv[2]!) as RoutingTrial)));
process.exit();
