import { FormatError } from '../format-error.ts';

/** A number, boolean or date is the text with which it was written. */
export type DocumentNode = string | null | DocumentNode[] | DocumentMap;
export type DocumentMap = Map<string, DocumentNode>;

export interface SourceDocument {
  readonly root: DocumentNode;
  /** Where the document starts. */
  readonly line: number;
}

/** An escape such as `\ud800` yields a string that UTF-8 cannot encode. @throws FormatError */
export function checkUnicode(value: string, text: string, offset: number): string {
  if (/\p{Surrogate}/u.test(value)) throw new FormatError('a string contains an unpaired surrogate', text, offset);
  return value;
}
