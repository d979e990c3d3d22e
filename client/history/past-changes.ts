/**
 * Lists the past changes to a key range, newest first. Roster also records each change's author and time. For other
 * stores, the changes are replayed with a watch (watched-changes.ts).
 */
import type { ByteString } from '../../core/util/bytes.ts';
import { CHANGES_LIMIT_DEFAULT } from '../../core/wire/history.ts';
import { EventType } from '../../core/wire/messages.ts';
import { isInternalRecord } from '../../model/records/system-keys.ts';
import type { CallTarget } from '../kv/api.ts';
import type { KeyCalls } from '../kv/key-calls.ts';
import { isHistoryUnsupported, toAuthor } from './authors.ts';
import type { HistoryPage, HistoryRecord } from './history-record.ts';
import { replayChanges } from './watched-changes.ts';

export interface PastChangesOptions {
  readonly pageSize?: number;
  /** Include only changes at or after this revision. */
  readonly minRevision?: number;
  readonly cursor?: string;
  /** Include changes to Roster's internal records. Implied if the range contains only internal records. */
  readonly own?: boolean;
}

interface Range {
  readonly key: ByteString;
  readonly range_end: ByteString;
}

/** Yields at least one page, which may be empty. */
export async function* listPastChanges(
  client: KeyCalls,
  range: Range,
  { pageSize = CHANGES_LIMIT_DEFAULT, minRevision = 0, cursor = '', own = false }: PastChangesOptions = {},
  callOptions?: CallTarget,
): AsyncGenerator<HistoryPage, void, void> {
  const isIncluded = own || isInternalRecord(range.key) ? () => true : isUserChange;
  for (let from = cursor, isFirst = true; isFirst || from !== ''; isFirst = false) {
    let page: HistoryPage;
    try {
      const request = { ...range, limit: pageSize, min_revision: minRevision, cursor: from };
      const { changes, next } = await client.changes(request, callOptions);
      page = {
        changes: changes.map(({ type, key, revision, create_revision, author }) => ({
          type: type === EventType.values.DELETE ? 'delete' : 'put',
          key,
          revision,
          createdRevision: create_revision,
          author: toAuthor(author),
        })),
        next,
      };
    } catch (error) {
      if (!isFirst || !isHistoryUnsupported(error)) throw error;
      for await (const replayed of replayChanges(client, range, { pageSize, minRevision, cursor }, callOptions)) {
        yield { ...replayed, changes: replayed.changes.filter(isIncluded) };
      }
      return;
    }
    yield { ...page, changes: page.changes.filter(isIncluded) };
    from = page.next;
  }
}

const isUserChange = ({ key }: HistoryRecord): boolean => !isInternalRecord(key);
