/** Per-instance operator overrides. Agents watch these keys, so an override applies wherever the instance runs. */
import { untracked } from '@preact/signals';
import { InvalidRecord } from '../../model/invalid-record.ts';
import { DRAINS_PREFIX } from '../../model/services/drain-record.ts';
import { OVERRIDES_PREFIX, type Override, parseOverride } from '../../model/services/override.ts';
import { type Bytes, toLossyText } from './bytes.ts';
import { Mirror } from './mirror.ts';
import { listReadablePrefixes } from './permissions.ts';
import { withRefCount } from './ref-count.ts';

/** Keys per request. */
const PAGE_SIZE = 1000;

export const mirror = new Mirror(PAGE_SIZE);
export const drainRecords = new Mirror(PAGE_SIZE);

export const watchOverrides = withRefCount(() => {
  const stops = [
    mirror.watchReadable([OVERRIDES_PREFIX]),
    drainRecords.watchPrefixes(untracked(() => listReadablePrefixes(DRAINS_PREFIX))),
  ];
  return () => {
    for (const stop of stops) stop();
  };
});

/**
 * Returns the override that an agent would apply for a stored value. It is empty if the value is missing or invalid.
 */
export function parseEffectiveOverride(value: Bytes | undefined): Override {
  const override = parseOverride(toLossyText(value ?? ''));
  return override instanceof InvalidRecord ? {} : override;
}
