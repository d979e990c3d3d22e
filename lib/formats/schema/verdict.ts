/** The result of a check. It can be unknown: a secret is sealed, and a key tells nothing about the keys beside it. */

export type Verdict = 'fits' | 'unknown' | Misfit;

export interface Misfit {
  /** What the schema expects. Contains no part of the value. */
  readonly rule: string;
  /** The place within a value that is a document. */
  readonly path: readonly string[];
  /** Set if the value has another type: the types that would do, in words. */
  readonly types?: readonly string[];
}

export const misfit = (rule: string): Misfit => ({ rule, path: [] });

export const isMisfit = (verdict: Verdict): verdict is Misfit => typeof verdict === 'object';

export function wrongType(types: readonly string[]): Misfit {
  return { rule: `expected ${types.join(' or ')}`, path: [], types };
}

/** The verdict about a member, seen from its object or list. */
export function within(name: string, verdict: Verdict): Verdict {
  return isMisfit(verdict) ? { rule: verdict.rule, path: [name, ...verdict.path] } : verdict;
}

/** All must fit. Stops at the first misfit. */
export function all(verdicts: Iterable<Verdict>): Verdict {
  let result: Verdict = 'fits';
  for (const verdict of verdicts) {
    if (isMisfit(verdict)) return verdict;
    if (verdict === 'unknown') result = verdict;
  }
  return result;
}

/** One must fit. Otherwise, the alternative that came closest tells why: one of the right type, and then the deepest. */
export function some(verdicts: readonly Verdict[]): Verdict {
  if (verdicts.includes('fits')) return 'fits';
  if (verdicts.includes('unknown')) return 'unknown';
  const misfits = verdicts.filter(isMisfit);
  const [closest] = misfits.filter(({ types }) => types === undefined).sort((a, b) => b.path.length - a.path.length);
  return closest ?? wrongType([...new Set(misfits.flatMap(({ types }) => types!))]);
}
