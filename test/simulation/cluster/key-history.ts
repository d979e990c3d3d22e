/** Splits the history into per-key actions for the linearizability search. */
import type { Operation } from './history.ts';
import { isIndeterminate } from './history.ts';
import type { Step } from './linearizability.ts';
import { MISSING_VALUE, type Replay } from './replay.ts';
import { deriveKeyActions } from './requests.ts';

/**
 * Leased keys are excluded because their deletion does not correspond to a recorded key operation. An operation with an
 * unknown outcome is included if it appears in the log, and may take effect at any time after its call. If it never
 * reached the log, it had no effect, so any read of its value is a violation.
 */
export function groupStepsByKey(
  operations: readonly Operation[],
  replay: Pick<Replay, 'findEntry' | 'findPosition'>,
): Map<string, Step[]> {
  const byKey = new Map<string, Step[]>();
  const add = (key: string, step: Step) => {
    if (!key.startsWith('k')) return;
    const steps = byKey.get(key) ?? [];
    steps.push(step);
    byKey.set(key, steps);
  };
  for (const operation of operations) {
    const { calledAt, returnedAt, request, seen, local } = operation;
    const when = { calledAt, returnedAt };
    if (request !== undefined) {
      const result = isIndeterminate(operation) ? replay.findEntry(operation)?.result : operation.result;
      if (result === undefined) continue;
      const hint = replay.findPosition(operation);
      for (const [key, action] of deriveKeyActions(request, result)) add(key, { ...when, action, hint });
    } else if (!local && seen !== undefined) {
      const hint = replay.findPosition(operation);
      for (const [key, value] of seen) {
        add(key, { ...when, action: { kind: 'read', value: value === MISSING_VALUE ? undefined : value }, hint });
      }
    }
  }
  return byKey;
}
