/**
 * Lists the past changes to a key range, newest first. Roster also records each change's author and time. For other
 * stores, the changes are replayed with a watch (watched-changes.ts).
 */
import type { ByteString } from '../../core/util/bytes.ts';
import { CHANGES_DEFAULT } from '../../core/wire/history.ts';
import { EventType } from '../../core/wire/messages.ts';
import { isOwnRecord } from '../../model/records/system-keys.ts';
import type { CallTarget } from '../kv/api.ts';
import type { KeyCalls } from '../kv/key-calls.ts';
import { authorOf, keepsNoHistory } from './authors.ts';
import type { PastChange, PastPage } from './past-change.ts';
import { watchedChanges } from './watched-changes.ts';

export interface PastOptions {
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
export async function* pastChanges(
  client: KeyCalls,
  range: Range,
  { pageSize = CHANGES_DEFAULT, minRevision = 0, cursor = '', own = false }: PastOptions = {},
  call?: CallTarget,
): AsyncGenerator<PastPage, void, void> {
  const wanted = own || isOwnRecord(range.key) ? () => true : isForeign;
  for (let from = cursor, isFirst = true; isFirst || from !== ''; isFirst = false) {
    let page: PastPage;
    try {
      const request = { ...range, limit: pageSize, min_revision: minRevision, cursor: from };
      const { changes, next } = await client.changes(request, call);
      page = {
        changes: changes.map(({ type, key, revision, create_revision, author }) => ({
          type: type === EventType.values.DELETE ? 'delete' : 'put',
          key,
          revision,
          createdRevision: create_revision,
          author: authorOf(author),
        })),
        next,
      };
    } catch (error) {
      if (!isFirst || !keepsNoHistory(error)) throw error;
      for await (const other of watchedChanges(client, range, { pageSize, minRevision, cursor }, call)) {
        yield { ...other, changes: other.changes.filter(wanted) };
      }
      return;
    }
    yield { ...page, changes: page.changes.filter(wanted) };
    from = page.next;
  }
}

const isForeign = ({ key }: PastChange): boolean => !isOwnRecord(key);
