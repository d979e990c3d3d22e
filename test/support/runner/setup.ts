import * as fc from 'fast-check';
import { readEnvInteger, scaleRuns } from '../tier.ts';
import './equal-bytes.ts';

/** The fast-check default. */
const RUNS = 100;

// A fixed seed makes property tests reproducible. Set `FC_SEED=n` to use a different seed.
fc.configureGlobal({ seed: readEnvInteger('FC_SEED', 20_261_122), numRuns: scaleRuns(RUNS) });

// The pool tunes malloc for the worker alone. The programs under test keep their defaults.
delete process.env.GLIBC_TUNABLES;
