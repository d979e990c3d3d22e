/** Parts of a transaction, as the JSON gateway takes them. */
import type { Bytes } from './bytes.ts';

/** The key was last changed at `revision`; with 0, it does not exist. */
export const mustBeOf = (key: Bytes, revision: number) => ({
  key: btoa(key),
  target: 'MOD',
  result: 'EQUAL',
  mod_revision: String(revision),
});

export const deletion = (key: Bytes) => ({ request_delete_range: { key: btoa(key) } });
