import { createRequire } from 'node:module';

/** Loaded lazily, because most invocations do not read YAML. */
export const loadYaml = () => createRequire(import.meta.url)('yaml') as typeof import('yaml');
