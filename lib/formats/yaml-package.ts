import { createRequire } from 'node:module';

/** Loaded on demand, because most starts read no YAML. */
export const loadYaml = () => createRequire(import.meta.url)('yaml') as typeof import('yaml');
