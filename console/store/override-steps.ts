/** Plans and applies changes to per-instance operator overrides. */
import { InvalidRecord } from '../../model/invalid-record.ts';
import {
  addServiceDrain,
  DRAINS_PREFIX,
  type DrainReasons,
  parseDrainReasons,
  serializeDrainReasons,
} from '../../model/services/drain-record.ts';
import { OVERRIDES_PREFIX, type Override, parseOverride, serializeOverride } from '../../model/services/override.ts';
import { type Bytes, fromText, toLossyText } from './bytes.ts';
import { type Commands, formatDeleteCommands, formatSaveCommands } from './commands.ts';
import { PairMirror } from './mirror.ts';
import { mirror, parseEffectiveOverride } from './overrides.ts';
import { listReadablePrefixes, mayReadKey, mayWriteKey } from './permissions.ts';
import { ResponseError, rpc } from './session.ts';

/** Keys per request. */
const PAGE_SIZE = 1000;

const drainRecords = new PairMirror(PAGE_SIZE);

/** Keeps the records that {@link planDrainRecord} needs current until the returned function is called. */
export const watchDrainRecords = (): (() => void) => drainRecords.watchPrefixes(listReadablePrefixes(DRAINS_PREFIX));

/** A change to an override or its drain record. If `value` is undefined, the key is deleted. */
export interface OverrideStep {
  readonly key: Bytes;
  readonly value: Bytes | undefined;
  /** The revision that the write is conditional on, or 0 if the key does not exist. */
  readonly modRevision: number;
}

/** `instance` is `<name>/<id>`. Preserves the fields that `change` omits, unless the stored override is invalid. */
export function planOverride(instance: string, change: Override): OverrideStep {
  const key = fromText(OVERRIDES_PREFIX + instance);
  const pair = mirror.pairs.value.get(key);
  const text = serializeOverride({ ...parseEffectiveOverride(pair?.value), ...change });
  return { key, value: text === undefined ? undefined : fromText(text), modRevision: pair?.modRevision ?? 0 };
}

/**
 * Plans the write that accompanies {@link planOverride}'s, to limit a new drain to `container` or to keep an existing
 * limit. Without that write, the drain lasts until it is resumed.
 */
export function planDrainRecord(instance: string, change: Override, container: string | undefined): OverrideStep[] {
  const key = fromText(DRAINS_PREFIX + instance);
  if (!mayReadKey(key) || !mayWriteKey(key)) return [];
  const override = mirror.pairs.value.get(fromText(OVERRIDES_PREFIX + instance));
  const record = drainRecords.pairs.value.get(key);
  const { createRevision = 0, modRevision = 0 } = override ?? {};
  const before = parseDrainReasons(
    { state: parseEffectiveOverride(override?.value).state, createRevision, modRevision },
    record && { value: toLossyText(record.value), modRevision: record.modRevision },
  );
  const after = applyStateChange(before, change, container);
  if (before.container === undefined && after.container === undefined) return [];
  const text = serializeDrainReasons(after);
  return [{ key, value: text === undefined ? undefined : fromText(text), modRevision: record?.modRevision ?? 0 }];
}

function applyStateChange(before: DrainReasons, change: Override, container: string | undefined): DrainReasons {
  if (!('state' in change)) return before;
  if (change.state === 'draining') return addServiceDrain({ ...before, isMaintenance: false }, container);
  return change.state === 'maintenance' ? { isMaintenance: true, node: before.node } : {};
}

export function formatOverrideCommands({ key, value, modRevision }: OverrideStep, reason = ''): Commands {
  return value === undefined
    ? formatDeleteCommands(key, modRevision, reason)
    : formatSaveCommands(key, value, modRevision, reason);
}

/** Applies an override's step and that of its drain record, if any, in one transaction. Fails if the key of
 * `relied` has changed, which is the override of an instance that must keep serving. */
export async function applyOverrideSteps(
  steps: readonly OverrideStep[],
  reason = '',
  relied?: OverrideStep,
): Promise<void> {
  // A missing key needs no deletion.
  const writes = steps.filter(({ value, modRevision }) => value !== undefined || modRevision > 0);
  if (writes.length === 0) return;
  const override = parseOverride(steps[0]!.value ?? '{}');
  if (override instanceof InvalidRecord) throw new ResponseError(400, { error: override.reason });
  const compare = [...writes, ...(relied ? [relied] : [])].map(({ key, modRevision }) => ({
    key: btoa(key),
    target: 'MOD',
    result: 'EQUAL',
    mod_revision: String(modRevision),
  }));
  const success = writes.map(({ key, value, modRevision }) =>
    value === undefined
      ? { request_delete_range: { key: btoa(key) } }
      : { request_put: { key: btoa(key), value: btoa(value), ignore_lease: modRevision > 0 } },
  );
  const { succeeded } = await rpc<{ succeeded?: boolean }>('kv/txn', { compare, success }, reason);
  if (succeeded !== true) throw new ResponseError(412, { error: 'the override was modified concurrently; try again' });
}
