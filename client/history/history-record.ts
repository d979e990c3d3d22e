import type { ByteString } from '../../core/util/bytes.ts';
import type { Author } from '../options/authorship.ts';

export interface HistoryRecord {
  readonly type: 'put' | 'delete';
  readonly key: ByteString;
  readonly revision: number;
  /** Equals `revision` if the change created the key. 0 for a deletion. */
  readonly createdRevision: number;
  readonly author: Author;
}

export interface HistoryPage {
  readonly changes: readonly HistoryRecord[];
  /** Pass this as `cursor` to fetch the next page. Empty on the last page. */
  readonly next: string;
}
