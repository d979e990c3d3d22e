/** Assembles the reference from the definitions that the programs use. */
import { basename } from 'node:path';
import { generateClient } from './client/section.ts';
import { generateCommands } from './commands/section.ts';
import { formatPage, formatTable } from './common/markdown.ts';
import type { GeneratedFile, ReferenceSection } from './common/section.ts';
import { generateFields } from './fields/section.ts';
import { generateMonitoring } from './monitoring/section.ts';
import { generateTemplates } from './templates/section.ts';

/** Every file in these directories is generated. */
export const GENERATED_DIRECTORIES = ['docs/reference', 'schemas'];

const GENERATORS = [generateCommands, generateFields, generateTemplates, generateMonitoring, generateClient];

export async function generateReference(): Promise<ReferenceSection> {
  const sections = await Promise.all(GENERATORS.map((generate) => generate()));
  const files = sections.flatMap((section) => section.files);
  return { files: [formatIndex(files), ...files], entries: sections.flatMap(({ entries }) => entries) };
}

function formatIndex(files: readonly GeneratedFile[]): GeneratedFile {
  const rows = files
    .filter(({ path }) => path.endsWith('.md'))
    .map(({ path, text }) => {
      const [, title, summary] = /^# ([^\n]+)\n\n(.+?\.)\s/ms.exec(text) ?? [];
      return [`[${title}](${basename(path)})`, summary ?? ''];
    });
  const summary =
    'These pages list everything that Roster accepts and exposes. For tasks, see the [guides](../README.md).';
  return formatPage('README', 'Reference', summary, [formatTable(['Page', 'Contents'], rows)]);
}
