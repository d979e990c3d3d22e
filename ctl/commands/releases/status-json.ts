/** The JSON output of `config status`. */
import type { ByteString } from '../../../core/util/bytes.ts';
import { byteStringToText } from '../../../lib/text/byte-text.ts';
import { findDrift } from '../../../model/releases/plan.ts';
import type { Configuration } from '../../../model/releases/reader.ts';
import { getCanaryRelease, getStableRelease } from '../../../model/releases/state.ts';
import type { Subscriber } from '../../../model/releases/subscribers.ts';
import type { GroupProgress } from '../../../model/rollouts/progress.ts';
import type { Readership, UnreachableInstances } from '../../../model/rollouts/unreachable.ts';
import { encodeJsonKey } from '../../output/text.ts';
import { toGroupJson } from '../rollouts/format.ts';
import type { UnreachableView } from './unreachable.ts';

export interface JsonRow extends Readership {
  readonly fields: object;
}

const formatKey = (key: ByteString): ReturnType<typeof encodeJsonKey> => encodeJsonKey(byteStringToText(key));

export function createRow(
  configuration: Configuration,
  subscribers: readonly Subscriber[],
  groups: readonly GroupProgress[],
): JsonRow {
  const fields = {
    prefix: formatKey(configuration.prefix),
    release: getStableRelease(configuration),
    canary: getCanaryRelease(configuration),
    programs: subscribers.map(({ name, labels, runs, due, rejection }) => ({
      name,
      labels,
      runs,
      due,
      refuses: rejection,
    })),
    changed: findDrift(configuration).map(formatKey),
    ...(groups.length > 0 && { rollouts: groups.map(toGroupJson) }),
  };
  return { fields, prefixes: [configuration.prefix], subscribers, groups };
}

/** For a prefix that has a rollout but no releases. */
export function createRolloutRow(prefix: ByteString, group: GroupProgress): JsonRow {
  const fields = { prefix: formatKey(prefix), release: 0, programs: [], changed: [], rollouts: [toGroupJson(group)] };
  return { fields, prefixes: [prefix], subscribers: [], groups: [group] };
}

export function formatJson(rows: readonly JsonRow[], unreachable: UnreachableView, isOverview: boolean): string {
  const listFields = ({ held, expired, missing }: UnreachableInstances): [string, readonly string[]][] =>
    Object.entries({ held, lost: [...expired, ...missing], denied: unreachable.denied }).filter(
      ([, names]) => names.length > 0,
    );
  // Searching per row is slow in a large fleet, so it is skipped if there is nothing to attribute.
  const isPerRow = isOverview && listFields(unreachable).some(([name]) => name !== 'denied');
  const objects = rows.map((row) => ({
    ...row.fields,
    ...Object.fromEntries(listFields(isPerRow ? unreachable.narrow(row) : unreachable)),
  }));
  return JSON.stringify(isOverview ? objects : objects[0]);
}
