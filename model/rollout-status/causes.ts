/** Works out what has changed in a failed turn, so that every view can name it and suggest its rollback. */
import { formatCanaryKey } from '../releases/key-layout.ts';
import { matchesStamps, type RolloutChange } from '../rollouts/change.ts';
import type { Turn } from '../rollouts/records.ts';

export type Cause =
  /** `good` is the release that the instance ran before, if known. */
  | { readonly kind: 'release'; readonly prefix: string; readonly release: number; readonly good: number | undefined }
  /** `drift` is a change of the keys outside the release. */
  | { readonly kind: 'canary' | 'drift'; readonly prefix: string; readonly release: number }
  /** Keys without releases. */
  | { readonly kind: 'keys'; readonly prefix: string }
  | { readonly kind: 'templates' }
  /** An operator has asked for a restart. */
  | { readonly kind: 'restart' };

type FailedChange = Pick<Turn, 'previous' | 'isRestart'> & { readonly change: RolloutChange };

/** If the previous values are unknown, blames the range that has changed last. */
export function listCauses({ change, previous, isRestart }: FailedChange): Cause[] {
  const canaries = Object.entries(change.releases)
    .filter(
      ([prefix, release]) =>
        Object.hasOwn(change.stamps, formatCanaryKey(prefix)) && previous?.releases[prefix] !== release,
    )
    .map(([prefix, release]): Cause => ({ kind: 'canary', prefix, release }));
  const stamps = Object.entries(change.stamps);
  const changed =
    previous === undefined
      ? stamps.sort(([, [a]], [, [b]]) => b - a).slice(0, canaries.length > 0 || isRestart ? 0 : 1)
      : stamps.filter(([range, stamp]) => !matchesStamps({ [range]: stamp }, previous.stamps));
  const canaryKeys = Object.keys(change.releases).map(formatCanaryKey);
  const causes = [
    ...canaries,
    ...changed
      .flatMap(([range]) => (canaryKeys.includes(range) ? [] : explainRange(range, change, previous)))
      .filter((cause) => !canaries.some((canary) => getPrefix(canary) === getPrefix(cause))),
    ...(previous !== undefined && change.local !== previous.local ? [{ kind: 'templates' } as const] : []),
    ...(isRestart ? [{ kind: 'restart' } as const] : []),
  ];
  return [...new Map(causes.map((cause) => [JSON.stringify(cause), cause])).values()];
}

const getPrefix = (cause: Cause): string | undefined => ('prefix' in cause ? cause.prefix : undefined);

function explainRange(range: string, change: RolloutChange, previous: RolloutChange | undefined): Cause {
  const [prefix = range, release = 0] =
    Object.entries(change.releases).find(([each]) => `${range}/`.startsWith(each)) ?? [];
  const good = previous && (previous.releases[prefix] ?? 0);
  if (release === 0 || good === 0) return { kind: 'keys', prefix: range };
  return good === release ? { kind: 'drift', prefix, release } : { kind: 'release', prefix, release, good };
}
