import { execFileSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { TRIAL_DIRECTORY } from '../routes/trial.ts';
import { runAsInit } from '../support/sandbox-init.ts';
import { measure } from './measure.ts';
import type { CountingTrial } from './trial.ts';

await runAsInit('counting', TRIAL_DIRECTORY, (trial: CountingTrial) => {
  // Hides the host's logs from nginx.
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'mode=755', 'tmpfs', '/var/log']);
  mkdirSync('/var/log/nginx');
  return measure(trial);
});
