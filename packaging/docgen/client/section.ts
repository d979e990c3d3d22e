/** The API reference of the package's entry points, from their doc comments. */
import type { ReferenceEntry, ReferenceSection } from '../common/section.ts';
import { type ApiItem, collectApi } from './api.ts';
import { ENTRY_POINTS } from './entry-points.ts';
import { Project } from './modules.ts';
import { formatApiPage } from './page.ts';

export async function generateClient(): Promise<ReferenceSection> {
  const project = new Project();
  const apis = ENTRY_POINTS.map((entryPoint) => ({ entryPoint, items: collectApi(project, entryPoint.source) }));
  return {
    files: apis.map(({ entryPoint, items }) => formatApiPage(entryPoint, items)),
    entries: apis.flatMap(({ entryPoint, items }) => items.flatMap((item) => listEntries(entryPoint.specifier, item))),
  };
}

function listEntries(scope: string, { declaration, exported, members }: ApiItem): ReferenceEntry[] {
  return [
    {
      kind: exported === 'no' ? 'type' : 'export',
      scope,
      name: declaration.name,
      description: declaration.description,
    },
    ...members.map(({ kind, name, description }) => ({
      kind,
      scope: `${scope} ${declaration.name}`,
      name,
      description,
    })),
  ];
}
