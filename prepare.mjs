/** npm's `prepare` script: builds a checkout. Does nothing if only package.json has been copied. */
import { existsSync } from 'node:fs';

if (existsSync('tsconfig.build.json')) await import('./packaging/build.mjs');
