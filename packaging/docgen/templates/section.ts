/** The reference for template functions. */
import type { Entry, Section } from '../common/section.ts';
import { FUNCTION_GROUPS } from './functions/groups.ts';
import { INSTANCE_FIELDS } from './instance-fields.ts';
import { formatTemplatePage } from './page.ts';

function listEntries(kind: string, scope: string, items: Readonly<Record<string, { description: string }>>): Entry[] {
  return Object.entries(items).map(([name, { description }]) => ({ kind, scope, name, description }));
}

export async function generateTemplates(): Promise<Section> {
  const functions = FUNCTION_GROUPS.flatMap((group) => listEntries('function', 'template', group.functions));
  return {
    files: [formatTemplatePage()],
    entries: [...functions, ...listEntries('field', 'template.service', INSTANCE_FIELDS)],
  };
}
