/** Detects a configuration file's format from its name, without loading a parser. */
import { detectFormat, type Format } from '../detect-format.ts';

export type DocumentFormat = Format | 'properties' | 'env';

export const DOCUMENT_SUFFIX = /\.(?:toml|ya?ml|jsonc?|properties|env)$/i;

export function detectDocumentFormat(path: string): DocumentFormat | undefined {
  if (/\.jsonc$/i.test(path)) return 'json';
  if (/\.properties$/i.test(path)) return 'properties';
  return detectFormat(path) ?? (/\.env$|(?:^|\/)\.env\.[^/]*$/i.test(path) ? 'env' : undefined);
}
