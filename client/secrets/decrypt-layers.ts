/** Decrypts the encrypted values in a configuration. */
import { GrpcStatus, otherError } from '../../core/errors.ts';
import type { Layer } from '../live/snapshot-file.ts';
import { readSecretKeys } from './key-file.ts';

/** Returns undefined if no value is encrypted. Rejects with the names of all values that cannot be decrypted. */
export async function decryptLayers(layers: readonly Layer[], file: string): Promise<Layer[] | undefined> {
  const keys = await readSecretKeys(file);
  let hasSecrets = false;
  const reasons: string[] = [];
  const decryptValue = (key: string, value: string): string => {
    try {
      return keys.decrypt(value, () => {
        hasSecrets = true;
      });
    } catch (error) {
      reasons.push(`${key}: ${(error as Error).message}`);
      return value;
    }
  };
  const decrypted = layers.map(({ prefix, values }) => ({
    prefix,
    values: Object.fromEntries(
      Object.entries(values).map(([name, value]) => [name, decryptValue(prefix + name, value)] as const),
    ),
  }));
  if (reasons.length > 0) {
    throw otherError(GrpcStatus.FAILED_PRECONDITION, `invalid configuration: ${reasons.join('; ')}`);
  }
  return hasSecrets ? decrypted : undefined;
}
