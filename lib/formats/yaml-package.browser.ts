/** Replaces yaml-package.ts in the console, because a browser cannot load a module synchronously. */
import * as yaml from 'yaml';

export const loadYaml = (): typeof yaml => yaml;
