/** Helpers shared by the lossless importers. Errors include the file name and line number. */
import { DEPTH_MAX, TOO_DEEP_MESSAGE } from '../../../lib/formats/depth.ts';
import type { SourceDocument } from '../../../lib/formats/documents/document.ts';
import { detectDocumentFormat } from '../../../lib/formats/documents/format.ts';
import { parseSourceDocuments } from '../../../lib/formats/documents/read.ts';
import { toErrorMessage } from '../../../lib/log/log.ts';
import { createCollisionResolver, type DocumentEntry, findShadowedValue } from '../../../model/config/document.ts';
import { formatPropertyName } from '../../../model/config/key-path.ts';
import { CommandError, Exit } from '../../context/context.ts';

export type WarningCallback = (message: string) => void;

export function parseDocuments(path: string, bytes: Uint8Array, isSpring: boolean): SourceDocument[] {
  try {
    return parseSourceDocuments(detectDocumentFormat(path)!, bytes, isSpring);
  } catch (error) {
    throw new CommandError(`${path}: ${toErrorMessage(error)}`, Exit.INVALID_INPUT);
  }
}

export function throwAtLine(path: string, line: number, reason: string): never {
  throw new CommandError(`${path}, line ${line}: ${reason}`, Exit.INVALID_INPUT);
}

/** Rejects excessive nesting and conflicting names, which can only arise from dotted property names. */
export function checkEntries(entries: DocumentEntry[], path: string, line: number): DocumentEntry[] {
  if (entries.some(({ steps }) => steps.length > DEPTH_MAX))
    throwAtLine(path, line, `the document has ${TOO_DEEP_MESSAGE}`);
  const hidden = findShadowedValue(entries.map(createCollisionResolver(entries)));
  if (hidden === undefined) return entries;
  return throwAtLine(
    path,
    line,
    `${JSON.stringify(formatPropertyName(hidden.steps))} conflicts with another setting of that name in this document`,
  );
}
