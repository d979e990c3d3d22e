/** The JSON output of `config status`. */
import type { ByteString } from '../../../core/util/bytes.ts';
import { byteStringToText } from '../../../lib/text/byte-text.ts';
import { findDrift } from '../../../model/releases/plan.ts';
import type { Configuration } from '../../../model/releases/reader.ts';
import { getCanaryRelease, getStableRelease } from '../../../model/releases/state.ts';
import type { Reports, Row } from '../../../model/rollout-status/rows.ts';
import { isHeld, isLost, type Readership } from '../../../model/rollout-status/unreported.ts';
import type { Pause } from '../../../model/rollouts/controls.ts';
import type { GroupProgress } from '../../../model/rollouts/progress.ts';
import { encodeJsonKey } from '../../output/text.ts';
import { listNames, toGroupJson, toRowJson } from '../rollouts/format.ts';
import type { UnreportedView } from './unreachable.ts';

export interface JsonStatus extends Readership {
  readonly fields: object;
  readonly rows: readonly Row[];
}

const formatKey = (key: ByteString): ReturnType<typeof encodeJsonKey> => encodeJsonKey(byteStringToText(key));

export function createStatus(
  configuration: Configuration,
  { subscribers, groups }: Reports,
  rows: readonly Row[],
  pause: Pause | undefined,
): JsonStatus {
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
    pause,
    ...(groups.length > 0 && { rollouts: groups.map(toGroupJson) }),
  };
  return { fields, rows, prefixes: [configuration.prefix], subscribers, groups };
}

/** For a prefix that has a rollout but no releases. */
export function createRolloutStatus(prefix: ByteString, group: GroupProgress, rows: readonly Row[]): JsonStatus {
  const fields = { prefix: formatKey(prefix), release: 0, programs: [], changed: [], rollouts: [toGroupJson(group)] };
  return { fields, rows, prefixes: [prefix], subscribers: [], groups: [group] };
}

export function formatJson(statuses: readonly JsonStatus[], view: UnreportedView, isOverview: boolean): string {
  const objects = statuses.map((status) => {
    // Searching per configuration is slow in a large fleet, so it is skipped if there is nothing to attribute.
    const unreported = isOverview && view.rows.length > 0 ? view.narrow(status) : view.rows;
    const lists = {
      held: listNames(unreported.filter(isHeld)),
      lost: listNames(unreported.filter(isLost)),
      denied: view.denied,
    };
    // An instance that has caused a halt and then lost the store already has a row.
    const listed = new Set(listNames(status.rows));
    return {
      ...status.fields,
      instances: [...status.rows, ...unreported.filter(({ name }) => !listed.has(name))].map(toRowJson),
      ...Object.fromEntries(Object.entries(lists).filter(([, names]) => names.length > 0)),
    };
  });
  return JSON.stringify(isOverview ? objects : objects[0]);
}
