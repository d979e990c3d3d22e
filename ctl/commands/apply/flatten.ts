/** Converts a configuration file to keys, either losslessly or by confd's rules with a warning for each lost value. */
import { detectDocumentFormat } from '../../../lib/formats/documents/format.ts';
import { parseSourceDocuments } from '../../../lib/formats/documents/read.ts';
import { parseValues } from '../../../lib/formats/value-file.ts';
import { toErrorMessage } from '../../../lib/log/log.ts';
import { createCollisionResolver, type DocumentEntry, listEntries, toKeys } from '../../../model/config/document.ts';
import { flattenTree } from '../../../model/config/tree.ts';
import { CommandError, Exit } from '../../context/context.ts';
import { checkEntries, parseDocuments, throwAtLine, type WarningCallback } from './documents.ts';
import { isActivation } from './spring-document.ts';

export function flattenLossless(path: string, bytes: Uint8Array, warn: WarningCallback): Map<string, string> {
  const documents = parseDocuments(path, bytes, false);
  const conditional = documents.find(({ root }) => listEntries(root, 'paths').some(isActivation));
  if (conditional !== undefined) {
    throwAtLine(path, conditional.line, 'the document applies only to some Spring profiles; import it with --spring');
  }
  const names = detectDocumentFormat(path) === 'properties' ? 'paths' : 'literal';
  const roots = documents.map(({ root }) => root);
  if (roots.length > 1) warn(`${path}: its ${roots.length} documents are stored as a list, under 0/, 1/ and so on`);
  const entries = listEntries(roots.length === 1 ? roots[0]! : roots, names);
  if (entries.some(({ value }) => /\$\{\w+:[-?+=]/.test(value))) {
    warn(
      `${path}: has shell-style placeholders, which /config resolves by Spring's rules unless you add ?resolvePlaceholders=false`,
    );
  }
  return toKeys(names === 'literal' ? entries : checkEntries(entries, path, 1).map(createCollisionResolver(entries)));
}

export function flattenLikeConfd(path: string, bytes: Uint8Array, warn: WarningCallback): Map<string, string> {
  let keys: Map<string, string>;
  try {
    keys = new Map(
      Array.from(flattenTree(parseValues(path, bytes)), ([key, value]) => [key.slice(1), value as string]),
    );
  } catch (error) {
    if ((error as Error).name !== 'ValueFileError') throw error;
    throw new CommandError(toErrorMessage(error), Exit.INVALID_INPUT);
  }
  for (const loss of describeDataLoss(path, bytes, keys)) warn(`${path}: ${loss}`);
  return keys;
}

/** The messages omit values because warnings end up in CI logs. */
function describeDataLoss(path: string, bytes: Uint8Array, keys: ReadonlyMap<string, unknown>): string[] {
  let documents: ReturnType<typeof parseSourceDocuments>;
  try {
    documents = parseSourceDocuments(detectDocumentFormat(path)!, bytes);
  } catch (error) {
    return [`values may be lost: ${toErrorMessage(error)}`];
  }
  const [first, ...others] = documents;
  const entries = listEntries(first?.root ?? null, 'literal');
  const describe = ({ steps, marker, value }: DocumentEntry, at: number): string | [] => {
    const names = steps.map(({ name }) => name);
    const key = names.join('/');
    if (marker === 'list' && isInside(entries[at + 1], names)) return [];
    if (marker !== undefined)
      return `${key} is dropped, because it is ${marker === 'null' ? marker : `an empty ${marker}`}`;
    const pathLikeName = names.find((name) => /^\.{0,2}$|\//.test(name));
    if (pathLikeName !== undefined) return `the name ${JSON.stringify(pathLikeName)} is read as a path`;
    if (!keys.has(key)) return `${key} is dropped`;
    return keys.get(key) === value ? [] : `${key} is not stored as it is written`;
  };
  return [
    ...others.map(({ line }) => `the document at line ${line} is dropped`),
    ...new Set(entries.flatMap(describe)),
  ];
}

const isInside = (entry: DocumentEntry | undefined, names: readonly string[]): boolean =>
  names.every((name, at) => entry?.steps[at]?.name === name);
