/**
 * Distinguishes recoveries from other deletions of a failure record, because an agent also deletes its records when it
 * stops.
 */
import type { RecordedChange } from '../../fleet/changes.ts';
import { readHealthyInstancesAt } from '../../fleet/past-instances.ts';
import { type Bytes, toLossyText } from '../../store/bytes.ts';

/** An agent writes an instance and its failure record separately, in either order, at most this far apart. */
const WRITE_GAP_MS = 5000;
/** Checking a deletion costs one request per layout. */
const DELETIONS_MAX = 50;

export interface FailureChange extends RecordedChange {
  /** For a deletion, whether the instance received traffic afterward. Undefined if the history is inconclusive. */
  readonly recovered?: boolean | undefined;
}

export const parseInstanceId = (key: Bytes): string => toLossyText(key.slice(key.lastIndexOf('/') + 1));

/** Both lists must be ordered newest first. */
export function markRecoveries(
  name: string,
  failures: readonly RecordedChange[],
  registered: readonly RecordedChange[],
): Promise<FailureChange[]> {
  let deletions = 0;
  return Promise.all(
    failures.map(async (change) => {
      if (change.type !== 'delete' || ++deletions > DELETIONS_MAX) return change;
      const id = parseInstanceId(change.key);
      const next = failures.findLast(({ key, revision }) => key === change.key && revision > change.revision);
      const rewrite = registered.findLast(
        ({ key, type, revision, time = 0 }) =>
          type === 'put' &&
          parseInstanceId(key) === id &&
          revision > change.revision &&
          revision < (next?.revision ?? Number.POSITIVE_INFINITY) &&
          time - (change.time ?? 0) <= WRITE_GAP_MS,
      );
      const reads = [change, rewrite ?? []].flat().map(({ revision }) => readHealthyInstancesAt(name, revision, id));
      const recovered = await Promise.all(reads).then(
        (found) => found.flat().length > 0,
        () => undefined,
      );
      return { ...change, recovered };
    }),
  );
}
