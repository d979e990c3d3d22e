/**
 * Shrinks a failing run by reducing faults, members, clients and duration for as long as the same checker keeps
 * failing.
 */
import type { Outcome, Task } from './seed-run.ts';
import { deriveSettings, type Settings } from './settings.ts';

/** Maximum number of runs spent shrinking one failure. */
export const SHRINK_RUNS_MAX = 150;

type SettingsOverride = Partial<Settings>;

/** Settings that can be set to 0, most disruptive first. */
const ZEROABLE_SETTINGS = [
  'memberChangeMs',
  'loss',
  'duplication',
  'spike',
  'jitterMs',
  'drift',
  'keepers',
  'watchers',
  'leases',
  'compactions',
  'slowReader',
  'staysDead',
] as const satisfies readonly (keyof Settings)[];

/** Yields possible simplifications of `from`, largest first. */
function* generateSimplifications(from: Settings): Generator<SettingsOverride> {
  const { faults } = from;
  const half = faults.length >> 1;
  if (half > 0) {
    yield { faults: faults.slice(0, half) };
    yield { faults: faults.slice(half) };
  }
  for (const fault of faults) yield { faults: faults.filter((other) => other !== fault) };
  for (const name of ZEROABLE_SETTINGS) if (from[name] > 0) yield { [name]: 0 };
  if (from.members > 3) yield { members: 3, staysDead: Math.min(1, from.staysDead) };
  if (from.clients > 1) yield { clients: 1 };
  if (from.clients > 2) yield { clients: from.clients - 1 };
  if (from.keys > 1) yield { keys: 1 };
  if (from.faultMs > 1_000) {
    yield { faultMs: Math.round(from.faultMs / 2) };
    yield { faultMs: Math.round(from.faultMs * 0.8) };
  }
}

export interface ShrinkResult {
  /** The settings that differ from the seed's own. */
  settings: SettingsOverride;
  outcome: Outcome & { ok: false };
  runs: number;
}

/** `failed` is the outcome of `task`. */
export async function shrink(
  task: Task,
  failed: Outcome & { ok: false },
  run: (task: Task) => Promise<Outcome>,
): Promise<ShrinkResult> {
  let settings: SettingsOverride = task.settings ?? {};
  let outcome = failed;
  let runs = 0;
  for (let found = true; found;) {
    found = false;
    for (const change of generateSimplifications({ ...deriveSettings(task.seed), ...settings })) {
      if (runs >= SHRINK_RUNS_MAX) return { settings, outcome, runs };
      runs++;
      const attempt = await run({ ...task, settings: { ...settings, ...change } });
      if (attempt.ok || attempt.checker !== failed.checker) continue;
      settings = { ...settings, ...change };
      outcome = attempt;
      found = true;
      break;
    }
  }
  return { settings, outcome, runs };
}
