/** What operators have decided for single instances. The registrator follows these keys, wherever the instance runs. */
import { InvalidRecord } from '../../model/invalid-record.ts';
import { OVERRIDES_PREFIX, type Override, readOverride } from '../../model/services/override.ts';
import { type Bytes, toLossyText } from './bytes.ts';
import { Mirror } from './mirror.ts';
import { shared } from './shared.ts';

/** Pairs that one request reads. */
const PAGE = 1000;

export const mirror = new Mirror(PAGE);

export const followOverrides = shared(() => mirror.followReadable([OVERRIDES_PREFIX]));

/** What an agent applies for a stored value: nothing if the value is missing or invalid. */
export function readEffectiveOverride(value: Bytes | undefined): Override {
  const override = readOverride(toLossyText(value ?? ''));
  return override instanceof InvalidRecord ? {} : override;
}
