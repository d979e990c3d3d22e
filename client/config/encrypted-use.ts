/** Keeps an application from mistaking a ciphertext for its secret. */
import { isDeepStrictEqual } from 'node:util';
import { GrpcStatus, otherError } from '../../core/errors.ts';
import { containsCiphertext } from '../../model/config/encrypted-value.ts';
import type { Layer } from '../live/snapshot-file.ts';

/**
 * Rejects if the configuration depends on a value that is still encrypted. A schema can transform a value arbitrarily,
 * so the configuration is built both with and without those values.
 */
export async function rejectEncryptedUse(
  layers: readonly Layer[],
  build: (layers: readonly Layer[]) => Promise<unknown>,
): Promise<void> {
  const keys = layers.flatMap(({ prefix, values }) =>
    Object.entries(values).flatMap(([name, value]) => (containsCiphertext(value) ? prefix + name : [])),
  );
  if (keys.length === 0) return;
  const plain = layers.map(({ prefix, values }) => ({
    prefix,
    values: Object.fromEntries(Object.entries(values).filter(([, value]) => !containsCiphertext(value))),
  }));
  const attempt = (each: readonly Layer[]): Promise<unknown> => build(each).catch(String);
  if (isDeepStrictEqual(await attempt(layers), await attempt(plain))) return;
  throw otherError(
    GrpcStatus.FAILED_PRECONDITION,
    `invalid configuration: cannot decrypt ${keys.join(', ')}; provide the key with secretKeyFile, or set ` +
      'allowEncrypted if the application decrypts the values',
  );
}
