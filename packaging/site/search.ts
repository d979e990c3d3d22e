/** Local search, with a result for each section and for each flag, field or metric in the reference's tables. */
import { slug } from 'github-slugger';
import type { DefaultTheme, MarkdownEnv, MarkdownRenderer } from 'vitepress';

interface Section {
  readonly anchor: string;
  readonly titles: string[];
  readonly text: string;
}

const HEADING = /<h([1-6]) id="([^"]*)"[^>]*>(.*?)<\/h\1>/s;
const NAMED_ROW = /<tr id="([^"]+)">\s*<td[^>]*>(.*?)<\/td>(.*?)<\/tr>/gs;

/** Gives an anchor to each table row of the reference that begins with code. No heading's anchor has a colon. */
export function addRowAnchors(md: MarkdownRenderer): void {
  md.core.ruler.push('row_anchors', ({ tokens, env }) => {
    if (!(env as Partial<MarkdownEnv>).relativePath?.startsWith('reference/')) return;
    const used = new Set<string>();
    let section = '';
    for (const [i, token] of tokens.entries()) {
      if (token.type === 'heading_open') section = token.attrGet('id') ?? '';
      if (token.type !== 'tr_open' || tokens[i + 1]?.type !== 'td_open') continue;
      const name = /^`([^`]+)`/.exec(tokens[i + 2]!.content)?.[1];
      if (name === undefined) continue;
      const id = `${section}:${slug(name)}`;
      if (!used.has(id)) token.attrSet('id', id);
      used.add(id);
    }
  });
}

/** Keeps entities, because VitePress shows titles as HTML. */
const stripTags = (html: string): string => html.replace(/<[^>]*>|&ZeroWidthSpace;/g, '').trim();
const toText = (html: string): string => stripTags(html).replace(/&#?\w+;/g, ' ');

function* splitIntoSections(_path: string, html: string): Generator<Section> {
  const [, ...parts] = html.split(HEADING);
  const headings: string[] = [];
  for (let i = 0; i < parts.length; i += 4) {
    const [level, anchor, heading, body] = parts.slice(i, i + 4) as [string, string, string, string];
    headings.length = Number(level) - 1;
    headings.push(stripTags(heading));
    const titles = headings.filter(Boolean);
    // VitePress stops indexing a page at the first section without text.
    yield { anchor, titles, text: toText(body.replace(NAMED_ROW, '')) || ' ' };
    for (const [, id, name, cells] of body.matchAll(NAMED_ROW))
      yield { anchor: id!, titles: [...titles, stripTags(name!)], text: toText(cells!) || ' ' };
  }
}

// VitePress sends the source of these functions to the browser, so they cannot refer to anything else.
/** Indexes `--acme-domain` as `acme-domain`, `acme` and `domain`. */
const tokenizeText = (text: string): string[] =>
  (text.match(/[\p{L}\p{N}]+(?:[-_][\p{L}\p{N}]+)*/gu) ?? []).flatMap((word) =>
    /[-_]/.test(word) ? [word, ...word.split(/[-_]/)] : word,
  );
const tokenizeQuery = (text: string): string[] => text.match(/[\p{L}\p{N}]+(?:[-_][\p{L}\p{N}]+)*/gu) ?? [];

export const SEARCH_OPTIONS: DefaultTheme.LocalSearchOptions = {
  // Excerpts exist only for headings.
  detailedView: false,
  miniSearch: {
    options: { tokenize: tokenizeText },
    searchOptions: { tokenize: tokenizeQuery, combineWith: 'AND', fuzzy: 0.1 },
    _splitIntoSections: splitIntoSections,
  },
};
