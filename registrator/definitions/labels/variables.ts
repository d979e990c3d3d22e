/**
 * Decides which of a container's `SERVICE_*` environment variables become attributes. Applications use the same prefix
 * for their own settings, such as `SERVICE_PASSWORD`, and anyone who can query DNS can read attributes.
 */
import { isAttributeKey } from './naming.ts';
import { parseVariableKey } from './settings.ts';

/** The attributes that Roster itself acts on. */
export const INTERPRETED_ATTRIBUTES: ReadonlySet<string> = new Set(['weight', 'priority', 'zone', 'hold', 'reads']);

export interface ScreenedVariables {
  /** `NAME=VALUE` pairs. */
  readonly kept: readonly string[];
  /** Names only. */
  readonly dropped: readonly string[];
}

/** `requested` are the attributes that a layout reads or a flag names. */
export function screenVariables(env: readonly string[], requested: readonly string[]): ScreenedVariables {
  const kept: string[] = [];
  const dropped: string[] = [];
  for (const pair of env) {
    const name = pair.split('=', 1)[0]!;
    const key = parseVariableKey(name);
    if (key === undefined || !isAttributeKey(key) || INTERPRETED_ATTRIBUTES.has(key) || requested.includes(key))
      kept.push(pair);
    else dropped.push(name);
  }
  return { kept, dropped };
}
