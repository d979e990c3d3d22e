/**
 * Recently deleted keys that have not been recreated, with user deletions first. Each can be restored from its history.
 */
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { ErrorMessage } from '../../components/error-message.tsx';
import { KeyName } from '../../components/name.tsx';
import { type RecordedChange, readChanges } from '../../fleet/changes.ts';
import { formatAuthorName } from '../../fleet/problems.ts';
import type { Bytes } from '../../store/bytes.ts';
import { readableRanges } from '../../store/permissions.ts';
import { formatDayAndTime } from '../../text/relative-time.ts';
import { pluralize, t } from '../../text/text.ts';
import { buildKeyUrl } from './tree-model.ts';

/** Page size, maximum number of changes searched, and maximum number of deleted keys shown. */
const PAGE_SIZE = 1000;
const SEARCHED_CHANGES_MAX = 20_000;
const SHOWN_KEYS_MAX = 200;

export function DeletedKeys({ chosen: selected }: { chosen: Bytes | undefined }): JSX.Element {
  const [deleted, setDeleted] = useState<readonly RecordedChange[]>();
  const [error, setError] = useState<unknown>();
  const [includeAutomated, setIncludeAutomated] = useState(false);
  useEffect(() => {
    let isCurrent = true;
    findDeletedKeys(() => isCurrent).then(
      (found) => isCurrent && setDeleted(found),
      (reason: unknown) => isCurrent && setError(reason),
    );
    return () => {
      isCurrent = false;
    };
  }, []);
  if (error !== undefined) return <ErrorMessage what={t('Failed to load deleted keys.')} error={error} />;
  const byUsers = (deleted ?? []).filter(({ byProgram }) => !byProgram);
  const automated = (deleted ?? []).filter(({ byProgram }) => byProgram);
  return (
    <div class="found deleted">
      <p class="soft state" role="status">
        {deleted === undefined
          ? t('Searching…')
          : byUsers.length === 0
            ? t('No recent deletions by users.')
            : t('Keys deleted by users, newest first:')}
      </p>
      {[...byUsers, ...(includeAutomated ? automated : [])].slice(0, SHOWN_KEYS_MAX).map((change) => (
        <a
          key={change.key}
          class="match"
          href={buildKeyUrl(change.key, { rev: change.revision })}
          aria-current={change.key === selected ? 'true' : undefined}
        >
          <span class="mono">
            <KeyName name={change.key} />
          </span>
          <small>
            {[
              formatAuthorName(change.author),
              change.time === undefined ? '' : formatDayAndTime(change.time),
              change.reason,
            ]
              .filter((word) => word !== '')
              .join(t(', '))}
          </small>
        </a>
      ))}
      {includeAutomated || automated.length === 0 ? null : (
        <button type="button" class="link state" onClick={() => setIncludeAutomated(true)}>
          {pluralize(automated.length, 'Show {n} automated deletion', 'Show {n} automated deletions')}
        </button>
      )}
    </div>
  );
}

async function findDeletedKeys(shouldContinue: () => boolean): Promise<RecordedChange[]> {
  const prefixes = readableRanges.value.flatMap(({ prefix }) => prefix ?? []);
  const found = await Promise.all(prefixes.map((prefix) => findDeletedKeysUnder(prefix, shouldContinue)));
  return found.flat().sort((a, b) => b.revision - a.revision);
}

/** Returns the latest change to each deleted key under `prefix`. */
async function findDeletedKeysUnder(prefix: Bytes, shouldContinue: () => boolean): Promise<RecordedChange[]> {
  const seen = new Set<Bytes>();
  const found: RecordedChange[] = [];
  let cursor = '';
  for (let searched = 0; searched < SEARCHED_CHANGES_MAX && shouldContinue(); searched += PAGE_SIZE) {
    const { changes, next } = await readChanges(prefix, { limit: PAGE_SIZE, cursor });
    for (const change of changes) {
      if (!seen.has(change.key) && change.type === 'delete') found.push(change);
      seen.add(change.key);
    }
    cursor = next;
    if (next === '') break;
  }
  return found;
}
