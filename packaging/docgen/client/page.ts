/** Formats the API of one entry point as a page. */
import { formatCode, formatCodeBlock, formatPage, formatTable } from '../common/markdown.ts';
import type { GeneratedFile } from '../common/section.ts';
import type { ApiItem } from './api.ts';
import type { EntryPoint, ReferenceTopic } from './entry-points.ts';
import type { ApiMember } from './members.ts';
import type { Declaration } from './modules.ts';

type Headings = ReadonlyMap<Declaration, string>;

export function formatApiPage(entryPoint: EntryPoint, items: readonly ApiItem[]): GeneratedFile {
  const topics = groupByTopic(entryPoint.topics, items);
  const headings = createHeadings(items);
  const contents = topics.map(({ title, items }) => [
    formatLink(title),
    items
      .filter(isPrimary)
      .map(({ declaration }) => formatReference(declaration, headings))
      .join(', '),
  ]);
  return formatPage(entryPoint.page, entryPoint.title, entryPoint.summary, [
    topics.length > 1 ? formatTable(['Topic', 'Functions, classes and constants'], contents) : '',
    ...topics.flatMap(({ title, items }) => [
      `## ${title}`,
      ...items.filter(hasHeading).flatMap((item) => formatItem(item, headings)),
      formatNames(items.filter((item) => !hasHeading(item))),
    ]),
  ]);
}

interface TopicItems {
  readonly title: string;
  readonly items: readonly ApiItem[];
}

const isPrimary = ({ exported, declaration }: ApiItem): boolean =>
  exported === 'value' || declaration.nodes.some(({ type }) => type === 'ClassDeclaration');
const hasHeading = ({ signatures }: ApiItem): boolean => signatures.length > 0;

function groupByTopic(topics: readonly ReferenceTopic[], items: readonly ApiItem[]): TopicItems[] {
  const prefixes = topics.flatMap(({ sources }) => sources).sort((a, b) => b.length - a.length);
  const findSource = ({ declaration: { module, name } }: ApiItem): string => {
    const source = prefixes.find((prefix) => module.path.startsWith(prefix));
    if (source === undefined) throw new Error(`no topic covers ${name} in ${module.path}; add one to entry-points.ts`);
    return source;
  };
  // Keeps each file's items together, with its functions and classes before the types that they use.
  const paths = items.map(({ declaration }) => declaration.module.path);
  const rankFile = ({ declaration }: ApiItem): number => paths.indexOf(declaration.module.path);
  const rankItem = (item: ApiItem): number => (isPrimary(item) ? 0 : 1);
  const sorted = items.toSorted((a, b) => rankFile(a) - rankFile(b) || rankItem(a) - rankItem(b));
  return topics.map(({ title, sources }) => ({
    title,
    items: sources.flatMap((source) => sorted.filter((item) => findSource(item) === source)),
  }));
}

/** Anchors ignore case, so a type such as `Key` needs a suffix to differ from the function `key`. */
function createHeadings(items: readonly ApiItem[]): Headings {
  const values = new Set(items.filter(isPrimary).map(({ declaration }) => declaration.name.toLowerCase()));
  return new Map(
    items.filter(hasHeading).map((item) => {
      const { name } = item.declaration;
      const suffix = !isPrimary(item) && values.has(name.toLowerCase()) ? ' type' : '';
      return [item.declaration, formatCode(name) + suffix];
    }),
  );
}

function formatLink(heading: string): string {
  return `[${heading}](#${heading.toLowerCase().replaceAll('`', '').replaceAll(' ', '-')})`;
}

function formatReference(declaration: Declaration, headings: Headings): string {
  const heading = headings.get(declaration);
  return heading === undefined ? formatCode(declaration.name) : formatLink(heading);
}

function formatItem({ declaration, exported, signatures, members, uses }: ApiItem, headings: Headings): string[] {
  // Members of a base type that has its own heading are only named.
  const bases = [...new Set(members.map(({ owner }) => owner))].filter(
    (base) => base !== declaration && headings.has(base),
  );
  const described = members.filter(({ owner }) => !bases.includes(owner));
  const properties = described.filter(({ kind }) => kind === 'property');
  const related = uses
    .filter((used) => headings.has(used) && !bases.includes(used))
    .map((used) => formatReference(used, headings));
  return [
    `### ${headings.get(declaration)}`,
    formatCodeBlock('text', [...(exported === 'no' ? ['// Not exported by name.'] : []), ...signatures].join('\n')),
    declaration.description,
    properties.length > 0 ? formatTable(['Property', 'Type', 'Description'], properties.map(formatProperty)) : '',
    described
      .filter(({ kind }) => kind !== 'property')
      .map(formatMethod)
      .join('\n'),
    ...bases.map((base) => {
      const names = members.filter(({ owner }) => owner === base).map(formatName);
      return `Inherited from ${formatReference(base, headings)}: ${[...new Set(names)].join(', ')}.`;
    }),
    related.length > 0 ? `See also ${related.join(', ')}.` : '',
  ];
}

function formatName({ name, optional }: ApiMember): string {
  return formatCode(optional ? `${name}?` : name);
}

function formatProperty(member: ApiMember): string[] {
  return [formatName(member), formatCode(member.signature), member.description.replaceAll('\n- ', '<br>- ')];
}

function formatMethod({ signature, description }: ApiMember): string {
  return `- ${formatCode(signature)}\\\n${description.replace(/^(?=.)/gm, '  ')}`;
}

function formatNames(items: readonly ApiItem[]): string {
  const rows = items.map(({ declaration: { name, description } }) => [formatCode(name), description]);
  return rows.length > 0 ? formatTable(['Export', 'Description'], rows) : '';
}
