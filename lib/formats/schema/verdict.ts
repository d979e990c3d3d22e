/**
 * A validation result. It can be unknown, because secrets are encrypted and a single key reveals nothing about its
 * siblings.
 */

export type Verdict = 'fits' | 'unknown' | Violation;

export interface Violation {
  /** Describes what the schema expects. Never includes any part of the value. */
  readonly rule: string;
  /** The location of the violation, if the value is a document. */
  readonly path: readonly string[];
  /** Descriptions of the acceptable types. Set only for a type mismatch. */
  readonly types?: readonly string[];
}

export const violation = (rule: string): Violation => ({ rule, path: [] });

export const isViolation = (verdict: Verdict): verdict is Violation => typeof verdict === 'object';

export function typeMismatch(types: readonly string[]): Violation {
  return { rule: `expected ${types.join(' or ')}`, path: [], types };
}

/** Makes a child's verdict relative to its parent object or list. */
export function prependPath(name: string, verdict: Verdict): Verdict {
  return isViolation(verdict) ? { rule: verdict.rule, path: [name, ...verdict.path] } : verdict;
}

/** Requires all verdicts to pass. Stops at the first violation. */
export function requireAll(verdicts: Iterable<Verdict>): Verdict {
  let result: Verdict = 'fits';
  for (const verdict of verdicts) {
    if (isViolation(verdict)) return verdict;
    if (verdict === 'unknown') result = verdict;
  }
  return result;
}

/**
 * Requires at least one verdict to pass. Otherwise reports the closest alternative, preferring the right type and then
 * the deepest path.
 */
export function requireAny(verdicts: readonly Verdict[]): Verdict {
  if (verdicts.includes('fits')) return 'fits';
  if (verdicts.includes('unknown')) return 'unknown';
  const violations = verdicts.filter(isViolation);
  const [closest] = violations.filter(({ types }) => types === undefined).sort((a, b) => b.path.length - a.path.length);
  return closest ?? typeMismatch([...new Set(violations.flatMap(({ types }) => types!))]);
}
