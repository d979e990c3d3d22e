/** Reads a configuration file, preserving every value exactly. */
import { isUtf8 } from 'node:buffer';
import { decodeText } from '../../../core/util/decode-text.ts';
import { FormatError } from '../format-error.ts';
import type { DocumentNode, SourceDocument } from './document.ts';
import { parseEnvDocuments } from './env.ts';
import type { DocumentFormat } from './format.ts';
import { parseJsonDocuments } from './json.ts';
import { parsePropertiesDocuments } from './properties.ts';
import { parseTomlDocuments } from './toml.ts';
import { parseYamlDocuments } from './yaml.ts';

const PARSERS = {
  env: parseEnvDocuments,
  json: parseJsonDocuments,
  properties: parsePropertiesDocuments,
  toml: parseTomlDocuments,
  yaml: parseYamlDocuments,
};

/** Omits empty documents. Errors include the line number; the caller adds the filename. */
export function parseSourceDocuments(format: DocumentFormat, bytes: Uint8Array, isSpring = false): SourceDocument[] {
  const isCodePage = !isUtf8(bytes) && !bytes.includes(0);
  // Java's default encoding for properties files is ISO 8859-1. Bytes in its control range suggest a different code
  // page.
  const isLatin1 = isCodePage && format === 'properties' && !bytes.some((byte) => byte >= 0x80 && byte < 0xa0);
  const text = (isLatin1 ? Buffer.from(bytes).toString('latin1') : decodeText(bytes)).replaceAll('\r\n', '\n');
  const documents = PARSERS[format](text, isSpring).filter(({ root }) =>
    root instanceof Map ? root.size > 0 : root !== null,
  );
  for (const { root, line } of documents) {
    if (typeof root === 'string') throw new Error(`expected a map or a list at line ${line}`);
    // decodeText accepts invalid bytes after a `#`, which may be part of a value instead of a comment.
    if (isCodePage && hasReplacementCharacter(root))
      throw new FormatError('invalid UTF-8; save the file as UTF-8', text, text.indexOf('\ufffd'));
  }
  return documents;
}

function hasReplacementCharacter(node: DocumentNode): boolean {
  if (node === null || typeof node === 'string') return node?.includes('\ufffd') === true;
  return [...node].some(hasReplacementCharacter);
}
