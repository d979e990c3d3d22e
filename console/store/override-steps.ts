/** Changes what operators have decided for single instances. */
import { OVERRIDES_PREFIX } from '../../model/services/override.ts';
import { type Bytes, fromText } from './bytes.ts';
import { type Commands, deleteCommands, saveCommands } from './commands.ts';
import { deleteKey, saveKey } from './keys.ts';
import { type Fields, mirror, objectIn } from './overrides.ts';
import { StoreError } from './session.ts';

export const WEIGHT_MAX = 65_535;

/** A change of an override. Without a value, its key is deleted. */
export interface Step {
  readonly key: Bytes;
  readonly value: Bytes | undefined;
  /** The condition of the change; 0: there is no override. */
  readonly modRevision: number;
}

/** Changes what is decided for the instance `<name>/<id>`. A field that `change` does not name stays. */
export function stepTo(instance: string, change: Fields): Step {
  const key = fromText(OVERRIDES_PREFIX + instance);
  const pair = mirror.pairs.value.get(key);
  // JSON leaves out what is undefined.
  const text = JSON.stringify({ ...objectIn(pair?.value), ...change });
  return { key, value: text === '{}' ? undefined : fromText(text), modRevision: pair?.modRevision ?? 0 };
}

export function stepCommands({ key, value, modRevision }: Step, reason = ''): Commands {
  return value === undefined ? deleteCommands(key, modRevision, reason) : saveCommands(key, value, modRevision, reason);
}

export async function take({ key, value, modRevision }: Step, reason = ''): Promise<void> {
  // There is nothing to take back.
  if (value === undefined && modRevision === 0) return;
  const { ok } = await (value === undefined
    ? deleteKey(key, modRevision, reason)
    : saveKey(key, value, modRevision, reason));
  if (!ok) throw new StoreError(412, { error: 'somebody else has just changed it' });
}
