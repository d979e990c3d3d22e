import { FormatError } from '../format-error.ts';

/** Numbers, booleans and dates are represented by their source text. */
export type DocumentNode = string | null | DocumentNode[] | DocumentMap;
export type DocumentMap = Map<string, DocumentNode>;

export interface SourceDocument {
  readonly root: DocumentNode;
  /** The line on which the document starts. */
  readonly line: number;
}

/** An escape such as `\ud800` yields a string that UTF-8 cannot encode. @throws FormatError */
export function checkUnicode(value: string, text: string, offset: number): string {
  if (/\p{Surrogate}/u.test(value)) throw new FormatError('a string contains an unpaired surrogate', text, offset);
  return value;
}
