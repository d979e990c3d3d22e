/** The reference for template functions. */
import type { ReferenceEntry, ReferenceSection } from '../common/section.ts';
import { FUNCTION_GROUPS } from './functions/groups.ts';
import { INSTANCE_FIELDS } from './instance-fields.ts';
import { formatTemplatePage } from './page.ts';

function listEntries(
  kind: string,
  scope: string,
  items: Readonly<Record<string, { description: string }>>,
): ReferenceEntry[] {
  return Object.entries(items).map(([name, { description }]) => ({ kind, scope, name, description }));
}

export async function generateTemplates(): Promise<ReferenceSection> {
  const functions = FUNCTION_GROUPS.flatMap((group) => listEntries('function', 'template', group.functions));
  return {
    files: [formatTemplatePage()],
    entries: [...functions, ...listEntries('field', 'template.service', INSTANCE_FIELDS)],
  };
}
