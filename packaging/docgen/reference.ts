/** Assembles the reference from the definitions that the programs use. */
import { readdirSync, readFileSync } from 'node:fs';
import { basename } from 'node:path';
import { generateClient } from './client/section.ts';
import { generateCommands } from './commands/section.ts';
import { formatPage, formatTable, NOTICE, REFERENCE_DIRECTORY } from './common/markdown.ts';
import type { GeneratedFile, ReferenceSection } from './common/section.ts';
import { generateFields } from './fields/section.ts';
import { generateMonitoring } from './monitoring/section.ts';
import { generateTemplates } from './templates/section.ts';

const GENERATORS = [generateCommands, generateFields, generateTemplates, generateMonitoring, generateClient];

export async function generateReference(): Promise<ReferenceSection> {
  const sections = await Promise.all(GENERATORS.map((generate) => generate()));
  const files = sections.flatMap((section) => section.files);
  return { files: [formatIndex(files), ...files], entries: sections.flatMap(({ entries }) => entries) };
}

function readFiles(directory: string): GeneratedFile[] {
  const paths = readdirSync(directory).map((name) => `${directory}/${name}`);
  return paths.sort().map((path) => ({ path, text: readFileSync(path, 'utf8') }));
}

const hasNotice = ({ text }: GeneratedFile): boolean => text.startsWith(NOTICE);

/** Lists what an earlier run has written. The other pages of the reference are written by hand. */
export function listGeneratedPaths(): string[] {
  return [...readFiles(REFERENCE_DIRECTORY).filter(hasNotice), ...readFiles('schemas')].map(({ path }) => path);
}

function formatIndex(files: readonly GeneratedFile[]): GeneratedFile {
  const summary =
    'These pages list everything that Roster accepts and exposes, and the exact rules that it follows. For tasks, see ' +
    'the [guides](../README.md).';
  return formatPage('README', 'Reference', summary, [
    '## Commands, fields and APIs',
    formatPageTable(files.filter(({ path }) => path.endsWith('.md'))),
    '## Rules and limits',
    formatPageTable(readFiles(REFERENCE_DIRECTORY).filter((page) => !hasNotice(page))),
  ]);
}

function formatPageTable(pages: readonly GeneratedFile[]): string {
  const rows = pages.map(({ path, text }) => {
    const [, title, summary = ''] = /^# ([^\n]+)\n\n(.+?\.)\s/ms.exec(text) ?? [];
    return [`[${title}](${basename(path)})`, summary.replaceAll('\n', ' ')];
  });
  return formatTable(['Page', 'Contents'], rows);
}
