/** Builders for transaction parts in the JSON gateway format. */
import type { Bytes } from './bytes.ts';

/** Builds a compare that requires the key's mod revision to equal `revision`. With 0, the key must not exist. */
export const modRevisionEquals = (key: Bytes, revision: number) => ({
  key: btoa(key),
  target: 'MOD',
  result: 'EQUAL',
  mod_revision: String(revision),
});

export const buildDeleteOp = (key: Bytes) => ({ request_delete_range: { key: btoa(key) } });
