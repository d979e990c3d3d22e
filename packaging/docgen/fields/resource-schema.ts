/** The JSON Schema for resource files. It rejects unknown fields, which the renderer ignores with a warning. */
import type { GeneratedFile } from '../common/section.ts';
import {
  allowList,
  buildObjectSchema,
  formatSchemaFile,
  matchNames,
  refer,
  requireName,
  spellInAnyCase as spell,
} from './json-schema.ts';
import { SHARED_TABLE, TEMPLATE_TABLE } from './resource-fields.ts';

export function formatResourceSchema(): GeneratedFile {
  const shared = buildObjectSchema(SHARED_TABLE, { pointer: '#', spell });
  const pattern = matchNames(['template'], spell);
  const template = { description: 'Maps a template to a destination file.', ...allowList(refer('template')) };
  return formatSchemaFile('resource', 'Roster resource file', {
    ...shared,
    properties: { template, ...shared.properties },
    patternProperties: { [pattern]: { $ref: '#/properties/template' }, ...shared.patternProperties },
    allOf: [requireName('template', pattern)],
    definitions: { template: buildObjectSchema(TEMPLATE_TABLE, { pointer: '#/definitions/template', spell }) },
  });
}
