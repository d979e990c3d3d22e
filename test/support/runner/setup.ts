import fc from 'fast-check';
import { runs, setting } from '../tier.ts';
import './equal-bytes.ts';

/** The fast-check default. */
const RUNS = 100;

// A fixed seed makes property tests reproducible. Set `FC_SEED=n` to use a different seed.
fc.configureGlobal({ seed: setting('FC_SEED', 20_261_122), numRuns: runs(RUNS) });
