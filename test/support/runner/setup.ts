import fc from 'fast-check';
import { runs, setting } from '../tier.ts';
import './equal-bytes.ts';

/** fast-check's own default. */
const RUNS = 100;

// A fixed seed makes property tests reproducible. `FC_SEED=n` selects another one.
fc.configureGlobal({ seed: setting('FC_SEED', 20_261_122), numRuns: runs(RUNS) });
