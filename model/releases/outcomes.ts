/**
 * The releases of a configuration that were replaced while their rollout was stopped. The list has its own key.
 */
import type { ByteText } from '../byte-text.ts';
import { isOneOf, parseObjectOrEmpty } from '../json.ts';
import type { Store, Write } from '../store.ts';
import { RELEASES_PREFIX } from './prefixes.ts';
import { RETAINED_RELEASES_MAX } from './publication.ts';
import { type Release, wasEverStable } from './release.ts';

/** `incomplete` means that something other than the release's own failure had stopped the rollout, such as a pause. */
export type BadOutcome = 'failed' | 'incomplete';
export type Outcomes = ReadonlyMap<number, BadOutcome>;

const BAD_OUTCOMES = ['failed', 'incomplete'] as const;

const formatOutcomesKey = (prefix: ByteText): ByteText => `${RELEASES_PREFIX}${prefix}failed`;

/** Omits the stable release, whose outcome is recorded only when it is replaced. */
export async function readOutcomes(store: Store, prefix: ByteText): Promise<Outcomes> {
  const [entry] = (await store.get([formatOutcomesKey(prefix)])).entries;
  const fields = Object.entries(parseObjectOrEmpty(entry?.value ?? ''));
  return new Map(
    fields.flatMap(([release, outcome]) => (isOneOf(outcome, BAD_OUTCOMES) ? [[Number(release), outcome]] : [])),
  );
}

export function buildOutcomeWrite(prefix: ByteText, known: Outcomes, release: number, outcome: BadOutcome): Write {
  const entries = [...[...known].filter(([each]) => each < release), [release, outcome]].slice(-RETAINED_RELEASES_MAX);
  return { key: formatOutcomesKey(prefix), value: JSON.stringify(Object.fromEntries(entries)) };
}

/** Whether a plain rollback from the release `stable` can go to `release`. It goes to the newest that qualifies. */
export const isRollbackTarget = ({ number, record }: Release, stable: number, outcomes: Outcomes): boolean =>
  number < stable && wasEverStable(record) && !outcomes.has(number);
