/** Per-instance operator overrides. Agents watch these keys, so an override applies wherever the instance runs. */
import { InvalidRecord } from '../../model/invalid-record.ts';
import { OVERRIDES_PREFIX, type Override, parseOverride } from '../../model/services/override.ts';
import { type Bytes, toLossyText } from './bytes.ts';
import { PairMirror } from './mirror.ts';
import { withRefCount } from './ref-count.ts';

/** Keys per request. */
const PAGE_SIZE = 1000;

export const mirror = new PairMirror(PAGE_SIZE);

export const watchOverrides = withRefCount(() => mirror.watchReadable([OVERRIDES_PREFIX]));

/**
 * Returns the override that an agent would apply for a stored value. It is empty if the value is missing or invalid.
 */
export function parseEffectiveOverride(value: Bytes | undefined): Override {
  const override = parseOverride(toLossyText(value ?? ''));
  return override instanceof InvalidRecord ? {} : override;
}
