/**
 * Entry point of the standalone binary. Runs `rosterctl` if invoked under a name that ends in `ctl`, and `roster`
 * otherwise.
 */
import { basename } from 'node:path';

if (basename(process.argv0).endsWith('ctl')) void import('../../ctl/main.ts');
else void import('../../cli/main.ts');
