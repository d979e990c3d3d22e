/** Reads a configuration file, preserving every value exactly. */
import { decodeText } from '../../files/decode-text.ts';
import type { SourceDocument } from './document.ts';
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
  const text = decodeText(bytes).replaceAll('\r\n', '\n');
  const documents = PARSERS[format](text, isSpring).filter(({ root }) =>
    root instanceof Map ? root.size > 0 : root !== null,
  );
  for (const { root, line } of documents) {
    if (typeof root === 'string') throw new Error(`expected a map or a list at line ${line}`);
  }
  return documents;
}
