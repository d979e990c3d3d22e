/** Builders for transaction parts in the JSON gateway format. */
import type { Bytes } from './bytes.ts';

export const buildDeleteOp = (key: Bytes) => ({ request_delete_range: { key: btoa(key) } });
