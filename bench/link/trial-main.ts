import { TRIAL_DIRECTORY } from '../routes/trial.ts';
import { runAsInit } from '../support/sandbox-init.ts';
import { measure } from './measure.ts';

await runAsInit('link', TRIAL_DIRECTORY, measure);
