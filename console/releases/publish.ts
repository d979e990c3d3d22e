/** Publishes releases with the same records and conditions as `rosterctl config publish`. */
import { appliedWrites } from '../../model/releases/applied.ts';
import {
  type Condition,
  type Configuration,
  canaryKey,
  configurationKey,
  endedCanary,
  newCanary,
  newRelease,
  type Publication,
  type RecordWrite,
  releaseKey,
} from '../../model/releases/publication.ts';
import {
  type CanaryRecord,
  RELEASE_BYTES_MAX,
  RELEASE_CHANGES_MAX,
  type ReleaseRecord,
  readCanary,
  readConfiguration,
  readRelease,
} from '../../model/releases/release.ts';
import { recordedValues, valuesByKey, type Way, wayTo } from '../../model/releases/released-values.ts';
import { type Bytes, fromText, prefixEnd, shown, toText } from '../store/bytes.ts';
import { type Pair, pairOf, readAll, readKey, type WirePair } from '../store/keys.ts';
import { ownName } from '../store/own-name.ts';
import { rpc, StoreError, session } from '../store/session.ts';
import { deletion, mustBeOf } from '../store/txn-parts.ts';
import { size, t } from '../text/text.ts';

/** A configuration at one revision. */
export interface Situation {
  readonly configuration: Configuration;
  readonly pairs: ReadonlyMap<Bytes, Pair>;
  /** The release that everyone runs. */
  readonly current: ReleaseRecord | undefined;
}

/** Values by their keys; undefined deletes the key. */
export type Edits = ReadonlyMap<Bytes, Bytes | undefined>;

/** Pairs that one request reads. */
const PAGE = 500;

export async function readSituation(prefix: Bytes): Promise<Situation> {
  const success = [configurationKey(prefix), canaryKey(prefix)].map((key) => ({ request_range: { key: btoa(key) } }));
  const { header, responses } = await rpc<{
    header: { revision: string };
    responses: readonly { response_range?: { kvs?: readonly WirePair[] } }[];
  }>('kv/txn', { success });
  const [main, trial] = responses.map(({ response_range: range }) =>
    range?.kvs?.[0] === undefined ? undefined : pairOf(range.kvs[0]),
  );
  const [record, canary] = [readConfiguration(textOf(main)), readCanary(textOf(trial))];
  if ((main !== undefined && record === undefined) || (trial !== undefined && canary === undefined)) {
    throw refused(t('The records below {key} are damaged.', { key: shown(configurationKey(prefix)) }));
  }
  const revision = Number(header.revision);
  const [{ pairs }, current] = await Promise.all([
    readAll(prefix, PAGE, { at: revision }),
    record === undefined ? undefined : readRecord(prefix, record.release),
  ]);
  return {
    configuration: {
      prefix,
      record,
      recordRevision: main?.modRevision ?? 0,
      canary,
      canaryRevision: trial?.modRevision ?? 0,
      revision,
    },
    pairs: new Map(pairs.map((pair) => [pair.key, pair])),
    current,
  };
}

const textOf = (pair: Pair | undefined): string => toText(pair?.value ?? '') ?? '';

export async function readRecord(prefix: Bytes, release: number): Promise<ReleaseRecord> {
  const record = readRelease(textOf((await readKey(releaseKey(prefix, release))).pair));
  if (record === undefined)
    throw new StoreError(404, { error: t('Release {n} is not kept any more.', { n: release }) });
  return record;
}

export const presentIn = ({ pairs }: Situation): Map<Bytes, Bytes> =>
  new Map(Array.from(pairs, ([key, { value }]) => [key, value]));

/** What publishing `target` for everyone changes; `force` also takes back what was changed without a release. */
export function wayBack(situation: Situation, target: ReleaseRecord, force: boolean): Way {
  const { prefix } = situation.configuration;
  const released = situation.current === undefined ? new Map() : valuesByKey(situation.current, prefix);
  return wayTo(valuesByKey(target, prefix), released, presentIn(situation), { force, isSame: (a, b) => a === b });
}

export interface Reason {
  readonly message: string;
  /** The earlier release that this one repeats. */
  readonly again?: number;
}

export interface Trial {
  readonly labels: Readonly<Record<string, string>>;
  /** Such as `2 of 20`. */
  readonly text: string;
}

export interface PublishOptions {
  /** Absent: for everyone. */
  readonly trial?: Trial;
  /** The earlier release that this one repeats. */
  readonly target?: ReleaseRecord;
}

/** Publishes the keys as they are with these edits. Returns the number of the release. */
export async function publish(
  situation: Situation,
  edits: Edits,
  reason: Reason,
  { trial, target }: PublishOptions = {},
): Promise<number> {
  const { configuration, pairs } = situation;
  const { prefix, record } = configuration;
  if (configuration.canary !== undefined) {
    throw refused(t('Release {n} is being tried: end that first.', { n: configuration.canary.release }));
  }
  const values = presentIn(situation);
  for (const [key, value] of edits) {
    if (value === undefined) values.delete(key);
    else values.set(key, value);
  }
  const release: ReleaseRecord = {
    ...reason,
    by: session.value?.user ?? ownName.value ?? '',
    at: new Date().toISOString(),
    on: record?.release ?? 0,
    ...(trial === undefined ? {} : { canary: trial.text }),
    values: recordedValues(values, prefix),
  };
  const bytes = fromText(JSON.stringify(release)).length;
  if (bytes > RELEASE_BYTES_MAX) {
    const max = size(RELEASE_BYTES_MAX);
    throw refused(t('These values have {size}, and a release at most {max}.', { size: size(bytes), max }));
  }
  if (trial === undefined) {
    // Nobody else has seen a release whose trial went back, so it still comes from `rosterctl apply`.
    const owned = target?.ended === 'back' ? appliedWrites(target, prefix, edits) : [];
    return commit(newRelease(configuration, release), pairs, edits, reason.message, owned);
  }
  // The store checks the values against their schemas in a branch that never runs.
  const failure = [...edits].flatMap(([key, value]) => (value === undefined ? [] : [put(key, value, false)]));
  await rpc('kv/txn', { failure });
  const canary: CanaryRecord = { release: (record?.last ?? 0) + 1, labels: trial.labels };
  return commit(newCanary(configuration, release, canary), pairs, new Map(), reason.message);
}

/** Gives the release that is being tried to everyone, or to nobody. */
export async function endTrial(situation: Situation, tried: ReleaseRecord, isForEveryone: boolean): Promise<void> {
  const { configuration, pairs } = situation;
  const edits = new Map<Bytes, Bytes | undefined>();
  if (isForEveryone) {
    const wanted = valuesByKey(tried, configuration.prefix);
    const { changes, conflicts } = wayBack(situation, tried, false);
    if (conflicts.length > 0) {
      const keys = conflicts.map(shown).join(', ');
      throw refused(t('{keys} was changed without a release meanwhile: end the trial, and publish anew.', { keys }));
    }
    for (const key of changes) edits.set(key, wanted.get(key));
  }
  const publication = endedCanary(configuration, tried, isForEveryone ? 'everyone' : 'back');
  await commit(publication, pairs, edits, tried.message, appliedWrites(tried, configuration.prefix, edits));
}

const refused = (error: string) => new StoreError(412, { error });

/** `owned`: records of `rosterctl apply` that go with the edits. */
async function commit(
  { release, conditions, writes }: Publication,
  pairs: Situation['pairs'],
  edits: Edits,
  reason: string,
  owned: readonly RecordWrite[] = [],
): Promise<number> {
  const max = owned.length === 0 ? RELEASE_CHANGES_MAX : RELEASE_CHANGES_MAX / 2;
  if (edits.size > max) {
    throw refused(t('A release changes at most {max} keys, and this {n}.', { max, n: edits.size }));
  }
  const request = {
    compare: [
      ...conditions.map(compareOf),
      ...[...edits.keys()].map((key) => mustBeOf(key, pairs.get(key)?.modRevision ?? 0)),
    ],
    success: [
      ...Array.from(edits, ([key, value]) => (value === undefined ? deletion(key) : put(key, value, pairs.has(key)))),
      ...[...writes, ...owned].map(({ key, text }) =>
        text === undefined ? deletion(key) : put(key, fromText(text), false),
      ),
    ],
  };
  const { succeeded } = await rpc<{ succeeded?: boolean }>('kv/txn', request, reason);
  if (succeeded !== true) throw refused(t('Somebody has changed something there meanwhile: look at it again.'));
  return release;
}

function compareOf({ key, isPrefix, must, revision }: Condition): object {
  const range = isPrefix ? { range_end: btoa(prefixEnd(key)) } : {};
  if (must === 'be of') return { ...mustBeOf(key, revision), ...range };
  const absent = { key: btoa(key), ...range, target: 'CREATE', result: 'EQUAL', create_revision: '0' };
  return must === 'be absent'
    ? absent
    : { key: btoa(key), ...range, target: 'MOD', result: 'LESS', mod_revision: String(revision + 1) };
}

/** A changed key keeps its lease. */
const put = (key: Bytes, value: Bytes, keepsLease: boolean) => ({
  request_put: { key: btoa(key), value: btoa(value), ignore_lease: keepsLease },
});
