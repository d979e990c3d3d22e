/** Derives the sidebar from the manual's two index pages. */
import type { DefaultTheme } from 'vitepress';
import { toUrl } from './content.ts';
import { readFile } from './repository.ts';

type Item = DefaultTheme.SidebarItem;

const HOME = 'docs/README.md';
const REFERENCE = 'docs/reference/README.md';
/** This section repeats pages that other sections list. */
const OMITTED_SECTION = 'Start here';

const formatLabel = (text: string): string => text.replaceAll('`', '').replaceAll('<', '&lt;');

/** Returns the page's headings, each with the links that begin its list items and table rows. */
function parseSections(page: string): Item[] {
  const sections: Item[] = [];
  let items: Item[] = [];
  for (const line of readFile(page).toString().split('\n')) {
    const [, level, heading] = /^(###?) (.+)/.exec(line) ?? [];
    const [, title, href] = /^[-|] \[(.+?)\]\(([^)]+)\)/.exec(line) ?? [];
    if (heading !== undefined) {
      items = [];
      const parent = level === '##' ? sections : sections.at(-1)?.items;
      parent?.push({ text: formatLabel(heading), collapsed: true, items });
    } else if (title !== undefined) items.push({ text: formatLabel(title), link: toUrl(page, href!) ?? href! });
  }
  return sections;
}

const listLinks = (items: readonly Item[]): string[] =>
  items.flatMap(({ link, items = [] }) => link ?? listLinks(items));

/** Also removes the groups that are left empty. */
function removeLinks(items: readonly Item[], links: readonly string[]): Item[] {
  return items
    .map((item) => (item.items ? { ...item, items: removeLinks(item.items, links) } : item))
    .filter(({ link, items }) => (link === undefined ? items?.length : !links.includes(link)));
}

export function buildSidebar(): Item[] {
  const reference = removeLinks(parseSections(REFERENCE), []);
  // The "Next page" link would loop if a page were listed twice.
  const sections = parseSections(HOME)
    .filter(({ text }) => text !== OMITTED_SECTION)
    .map((section) => {
      const items = removeLinks(section.items!, listLinks(reference));
      return { ...section, collapsed: false, items: section.text === 'Reference' ? [...items, ...reference] : items };
    });
  if (!sections.some(({ text }) => text === 'Reference'))
    throw new Error(`cannot build the sidebar: ${HOME} has no "## Reference" section; add it`);
  return removeLinks(sections, []);
}
