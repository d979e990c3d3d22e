/**
 * Recently deleted keys that have not been recreated, with user deletions first. Each can be restored from its history.
 */
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { type Change, readChanges } from '../../fleet/changes.ts';
import { personOf } from '../../fleet/problems.ts';
import { KeyName } from '../../parts/name.tsx';
import { Wrong } from '../../parts/wrong.tsx';
import type { Bytes } from '../../store/bytes.ts';
import { readable } from '../../store/permissions.ts';
import { count, t } from '../../text/text.ts';
import { when } from '../../text/when.ts';
import { keyAddress } from './tree-model.ts';

/** Page size, maximum number of changes searched, and maximum number of deleted keys shown. */
const PAGE = 1000;
const SEARCHED_MAX = 20_000;
const SHOWN_MAX = 200;

export function DeletedKeys({ chosen }: { chosen: Bytes | undefined }): JSX.Element {
  const [deleted, setDeleted] = useState<readonly Change[]>();
  const [error, setError] = useState<unknown>();
  const [all, showAll] = useState(false);
  useEffect(() => {
    let isCurrent = true;
    findDeleted(() => isCurrent).then(
      (found) => isCurrent && setDeleted(found),
      (reason: unknown) => isCurrent && setError(reason),
    );
    return () => {
      isCurrent = false;
    };
  }, []);
  if (error !== undefined) return <Wrong what={t('Failed to load deleted keys.')} error={error} />;
  const byPeople = (deleted ?? []).filter(({ byProgram }) => !byProgram);
  const others = (deleted ?? []).filter(({ byProgram }) => byProgram);
  return (
    <div class="found deleted">
      <p class="soft state" role="status">
        {deleted === undefined
          ? t('Searching…')
          : byPeople.length === 0
            ? t('No recent deletions by users.')
            : t('Keys deleted by users, newest first:')}
      </p>
      {[...byPeople, ...(all ? others : [])].slice(0, SHOWN_MAX).map((change) => (
        <a
          key={change.key}
          class="match"
          href={keyAddress(change.key, { rev: change.revision })}
          aria-current={change.key === chosen ? 'true' : undefined}
        >
          <span class="mono">
            <KeyName name={change.key} />
          </span>
          <small>
            {[personOf(change.author), change.time === undefined ? '' : when(change.time), change.reason]
              .filter((word) => word !== '')
              .join(t(', '))}
          </small>
        </a>
      ))}
      {all || others.length === 0 ? null : (
        <button type="button" class="link state" onClick={() => showAll(true)}>
          {count(others.length, 'Show {n} automated deletion', 'Show {n} automated deletions')}
        </button>
      )}
    </div>
  );
}

async function findDeleted(isWanted: () => boolean): Promise<Change[]> {
  const prefixes = readable.value.flatMap(({ prefix }) => prefix ?? []);
  const found = await Promise.all(prefixes.map((prefix) => deletedBelow(prefix, isWanted)));
  return found.flat().sort((a, b) => b.revision - a.revision);
}

/** Returns the latest change to each deleted key under `prefix`. */
async function deletedBelow(prefix: Bytes, isWanted: () => boolean): Promise<Change[]> {
  const seen = new Set<Bytes>();
  const found: Change[] = [];
  let cursor = '';
  for (let searched = 0; searched < SEARCHED_MAX && isWanted(); searched += PAGE) {
    const { changes, next } = await readChanges(prefix, { limit: PAGE, cursor });
    for (const change of changes) {
      if (!seen.has(change.key) && change.type === 'delete') found.push(change);
      seen.add(change.key);
    }
    cursor = next;
    if (next === '') break;
  }
  return found;
}
