/** Credential file loaders for applications, with runtime argument validation for JavaScript callers. */

import type { ReloadOptions } from '../../lib/files/reloading-reader.ts';
import type { Pem } from '../../lib/tls/pem.ts';
import type { TlsPaths } from '../../lib/tls/pem-files.ts';
import * as files from '../credentials/credential-files.ts';
import { createOptionNameCheck, invalidOption } from '../kv/call-options.ts';

const checkOptions = createOptionNameCheck<ReloadOptions>({ onProblem: 'call' });
const PATH_NAMES = ['ca', 'cert', 'key'];

/**
 * Reads the files immediately and rereads them for each new connection. Pass the result as `tls`. Throws if the initial
 * read fails.
 */
export function readTlsFiles(paths: TlsPaths, options: ReloadOptions = {}): Pem {
  // A misspelled `ca` would silently fall back to the system CAs.
  if (typeof paths !== 'object' || paths === null || Object.keys(paths).some((name) => !PATH_NAMES.includes(name))) {
    throw invalidOption('paths', 'an object whose only properties are ca, cert and key', paths);
  }
  checkOptions('readTlsFiles', options);
  return files.readTlsFiles(paths, { onProblem: options.onProblem });
}

/**
 * Reads the file immediately and rereads it for each login. Pass the result as `password`. Throws if the file is
 * initially unusable.
 */
export function readPasswordFile(path: string, options: ReloadOptions = {}): () => string {
  checkOptions('readPasswordFile', options);
  return files.readPasswordFile(path, options);
}

/**
 * Reads an API token immediately, and rereads it whenever the cluster rejects it. Pass the result as `token`. Throws if
 * the file is initially unusable.
 */
export function readTokenFile(path: string, options: ReloadOptions = {}): () => string {
  checkOptions('readTokenFile', options);
  return files.readTokenFile(path, options);
}
