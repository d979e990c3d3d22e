/** npm's `prepare` step: builds a checkout. Does nothing where only package.json has been copied. */
import { existsSync } from 'node:fs';

if (existsSync('tsconfig.build.json')) await import('./packaging/build.mjs');
