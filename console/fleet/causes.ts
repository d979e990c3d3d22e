/** The change that caused a failure. A cause is reported only if the revision history proves it. */
import type { ServiceStatus } from '../../model/fleet/service-status.ts';
import { FAILURES_PREFIX } from '../../model/services/failure.ts';
import { createLookup } from '../components/lookup.ts';
import { fromText, toLossyText } from '../store/bytes.ts';
import { formatTimeSpan } from '../text/quantities.ts';
import { t } from '../text/text.ts';
import { readChangesBetween } from './change-details.ts';
import { type RecordedChange, userChanges } from './changes.ts';
import { lookupDifference } from './differences.ts';
import { isSoleCause } from './effects.ts';
import { files, type RenderedFile } from './files.ts';
import { keysRead } from './keys-read.ts';
import { readHealthyInstancesAt } from './past-instances.ts';
import { buildPhrase, type Phrase } from './phrase.ts';
import type { FleetProblem } from './problem-text.ts';
import { formatAuthorName } from './problems.ts';
import { failures } from './records.ts';
import { findFailedRender } from './renders.ts';
import { roots, services } from './services.ts';

export interface SuspectedChange {
  readonly change: RecordedChange;
  /** A clause appended to the problem's sentence. */
  readonly clause: Phrase;
  /** Whether the key is unchanged since this change. */
  readonly canUndo: boolean;
}

/** A service that stays healthy this long after a change did not fail because of it. */
const FAILURE_DELAY_MS_MAX = 15 * 60_000;

export function findCause(problem: FleetProblem): SuspectedChange | undefined {
  const found = findChange(problem);
  if (found === undefined || found.byProgram) return undefined;
  const newest = userChanges.value.find(({ key }) => key === found.key);
  return { change: found, clause: describeCause(found, problem), canUndo: newest?.revision === found.revision };
}

function findChange({ kind, subject, link, since }: FleetProblem): RecordedChange | undefined {
  if (since === undefined) return undefined;
  if (kind === 'service') return findServiceCause(subject);
  const file = kind === 'file' ? files.value.find(({ id }) => id === link[1]) : undefined;
  const render = file && findFailedRender(file);
  if (render === undefined) return undefined;
  const direct = userChanges.value.find((change) => isSoleCause(change, render));
  if (direct !== undefined) return direct;
  const service = findFailedService(file!);
  return service === undefined ? undefined : findServiceCause(service.name);
}

/**
 * Finds the service whose unhealthy instances are the only change to the file's keys since its last successful render.
 */
export function findFailedService(file: RenderedFile): ServiceStatus | undefined {
  const inputs = findFailedRender(file)?.inputs;
  if (inputs === undefined) return undefined;
  return services.value.find(({ name, instances }) => {
    const failing = instances.filter(({ state }) => state === 'failing');
    const keys = new Set(failing.flatMap(({ id }) => roots.value.map((root) => root + fromText(`${name}/${id}`))));
    return inputs.every(({ key }) => keys.has(key));
  });
}

const lookup = createLookup<RecordedChange | undefined>();

/** An instance that stays healthy with the same keys disproves the cause, so the whole service must be down. */
function findServiceCause(name: string): RecordedChange | undefined {
  const keys = keysRead.value.get(name);
  const instances = keys && services.value.find((service) => service.name === name)?.instances;
  if (keys === undefined || instances === undefined || instances.some(({ state }) => state === 'up')) return undefined;
  const failed = instances.flatMap(({ id, since }) => {
    const revision = failures.pairs.value.get(fromText(`${FAILURES_PREFIX}${name}/${id}`))?.createRevision;
    return revision === undefined || since === undefined ? [] : { revision, since };
  });
  if (failed.length === 0) return undefined;
  const revision = Math.min(...failed.map((each) => each.revision));
  const since = Math.min(...failed.map((each) => each.since));
  return lookup(JSON.stringify([name, revision, keys]), () => readServiceCause(name, keys, revision, since));
}

/** Finds the only recent change to the service's keys between its last healthy registration and its first failure. */
async function readServiceCause(
  name: string,
  keys: readonly string[],
  failedRevision: number,
  since: number,
): Promise<RecordedChange | undefined> {
  const pages = await Promise.all(
    keys.map((key) => readChangesBetween(fromText(key), 0, failedRevision, !key.endsWith('/'))),
  );
  if (pages.includes(undefined)) return undefined;
  const recent = pages
    .flatMap((page) => page!)
    .filter(({ time }) => time !== undefined && since - time <= FAILURE_DELAY_MS_MAX)
    .sort((a, b) => b.revision - a.revision);
  const [last] = recent;
  if (last === undefined || last.time! > since) return undefined;
  const healthy = await readHealthyInstancesAt(name, last.revision);
  if (healthy.length === 0) return undefined;
  const healthyRevision = Math.max(...healthy.map(({ modRevision }) => modRevision));
  return recent.every(({ revision }) => revision === last.revision || revision < healthyRevision) ? last : undefined;
}

function describeCause(change: RecordedChange, { kind, subject, since }: FleetProblem): Phrase {
  if (kind !== 'service') return [];
  const path = toLossyText(change.key).split('/');
  const values = {
    gap: formatTimeSpan(since! - change.time!),
    who: formatAuthorName(change.author),
    key: path.at(-1)!,
  };
  const difference = lookupDifference(change);
  if (difference?.kind !== 'setting' || difference.name === '') {
    return buildPhrase(t(', {gap} after {who} changed {key}'), values);
  }
  const named = { ...values, what: difference.name };
  // A setting under a directory named after the service belongs to that service.
  return path.includes(subject)
    ? buildPhrase(t(', {gap} after {who} changed its {what}'), named)
    : buildPhrase(t(', {gap} after {who} changed {what} in {key}'), named);
}
