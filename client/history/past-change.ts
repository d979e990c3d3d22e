import type { ByteString } from '../../core/util/bytes.ts';
import type { Author } from '../options/authorship.ts';

export interface PastChange {
  readonly type: 'put' | 'delete';
  readonly key: ByteString;
  readonly revision: number;
  /** Equal to `revision` if the change created the key; 0 for a deletion. */
  readonly createdRevision: number;
  readonly author: Author;
}

export interface PastPage {
  readonly changes: readonly PastChange[];
  /** With it as `cursor`, another call goes on after this page; '' at the end. */
  readonly next: string;
}
