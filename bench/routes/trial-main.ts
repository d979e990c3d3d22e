import { runAsInit } from '../support/sandbox-init.ts';
import { measure } from './measure.ts';
import { TRIAL_DIRECTORY } from './trial.ts';

await runAsInit('routes', TRIAL_DIRECTORY, measure);
