/**
 * The releases of a configuration that were replaced or aborted while they were rejected or their rollout was stopped.
 * The list has its own key.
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

export function buildOutcomeWrite(prefix: ByteText, outcomes: Outcomes): Write {
  const entries = [...outcomes].sort(([a], [b]) => a - b).slice(-RETAINED_RELEASES_MAX);
  return { key: formatOutcomesKey(prefix), value: JSON.stringify(Object.fromEntries(entries)) };
}

/** Whether the release was once stable, and is neither failed nor incomplete. */
export const isGoodRelease = ({ number, record }: Release, outcomes: Outcomes): boolean =>
  wasEverStable(record) && !outcomes.has(number);
