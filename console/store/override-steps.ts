/** Plans and applies changes to per-instance operator overrides. */
import { InvalidRecord } from '../../model/invalid-record.ts';
import { OVERRIDES_PREFIX, type Override, parseOverride, serializeOverride } from '../../model/services/override.ts';
import { type Bytes, fromText } from './bytes.ts';
import { type Commands, formatDeleteCommands, formatSaveCommands } from './commands.ts';
import { mirror, parseEffectiveOverride } from './overrides.ts';
import { deleteKey, saveKey } from './save-key.ts';
import { StoreError } from './session.ts';

/** A change to an override. If `value` is undefined, the key is deleted. */
export interface OverrideStep {
  readonly key: Bytes;
  readonly value: Bytes | undefined;
  /** The revision that the write is conditional on, or 0 if no override exists. */
  readonly modRevision: number;
}

/** `instance` is `<name>/<id>`. Preserves the fields that `change` omits, unless the stored override is invalid. */
export function planOverride(instance: string, change: Override): OverrideStep {
  const key = fromText(OVERRIDES_PREFIX + instance);
  const pair = mirror.pairs.value.get(key);
  const text = serializeOverride({ ...parseEffectiveOverride(pair?.value), ...change });
  return { key, value: text === undefined ? undefined : fromText(text), modRevision: pair?.modRevision ?? 0 };
}

export function formatOverrideCommands({ key, value, modRevision }: OverrideStep, reason = ''): Commands {
  return value === undefined
    ? formatDeleteCommands(key, modRevision, reason)
    : formatSaveCommands(key, value, modRevision, reason);
}

export async function applyOverrideStep({ key, value, modRevision }: OverrideStep, reason = ''): Promise<void> {
  // There is no override to delete.
  if (value === undefined && modRevision === 0) return;
  const override = parseOverride(value ?? '{}');
  if (override instanceof InvalidRecord) throw new StoreError(400, { error: override.reason });
  const { ok } = await (value === undefined
    ? deleteKey(key, modRevision, reason)
    : saveKey(key, value, modRevision, reason));
  if (!ok) throw new StoreError(412, { error: 'the override was modified concurrently; try again' });
}
