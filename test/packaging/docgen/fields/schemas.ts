/** Validates files against the published JSON Schemas, as an editor does. */
import { readFileSync } from 'node:fs';
import { extname } from 'node:path';
import { expect } from 'vitest';
import { parseResources } from '../../../../confd/resources/template-resource.ts';
import { evaluate } from '../../../../lib/formats/schema/evaluate.ts';
import type { KeySyntax } from '../../../../lib/formats/schema/key-syntax.ts';
import { Schema } from '../../../../lib/formats/schema/schema.ts';
import type { Verdict } from '../../../../lib/formats/schema/verdict.ts';
import { parseToml } from '../../../../lib/formats/toml.ts';
import { parseYaml } from '../../../../lib/formats/yaml.ts';
import { parseDefinitions } from '../../../../registrator/sources/files/format.ts';

/** Documents have no keys and no encrypted values. */
const DOCUMENT_SYNTAX: KeySyntax = {
  parseKey: (key) => ({ names: [key], marker: undefined }),
  isListIndex: () => false,
  secret: /(?!)/g,
};

function loadSchema(name: string): (data: unknown) => Verdict {
  const text = readFileSync(new URL(`../../../../schemas/${name}.schema.json`, import.meta.url), 'utf8');
  const schema = Schema.parse(text, DOCUMENT_SYNTAX);
  return (data) => evaluate(schema, schema.root, data);
}

export const validateService = loadSchema('service');
export const validateResource = loadSchema('resource');

/** Unlike the agent, an editor infers the types of YAML scalars. */
function parseLikeEditor(file: string, text: string): unknown[] {
  if (text.trim() === '') return [];
  const extension = extname(file).toLowerCase();
  if (extension === '.toml') return [parseToml(text)];
  return extension === '.json' ? [JSON.parse(text)] : [...parseYaml(text, { merge: true })].map(({ data }) => data);
}

/** Parses a service file. If it is a valid native file, also asserts that the schema accepts it. */
export const parseDefinitionsWithSchema: typeof parseDefinitions = (file, text, dialect) => {
  const definitions = parseDefinitions(file, text, dialect);
  if (definitions.consul === undefined && definitions.errors.length === 0) {
    for (const data of parseLikeEditor(file, text)) expect(validateService(data), text).toBe('fits');
  }
  return definitions;
};

/** Parses a resource file. Unless it has unknown fields, also asserts that the schema accepts it. */
export const parseResourcesWithSchema: typeof parseResources = (file, text, settings) => {
  const resources = parseResources(file, text, settings);
  if (!resources.some(({ warnings }) => warnings.some((warning) => warning.includes('unknown field')))) {
    expect(validateResource(parseToml(text)), text).toBe('fits');
  }
  return resources;
};
