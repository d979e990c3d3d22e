/** Decides what the site publishes, and where: the manual, and everything in the repository that it links to. */
import { isUtf8 } from 'node:buffer';
import { posix } from 'node:path';
import { FILES, listDirectory, readFile, resolveLink } from './repository.ts';

export interface Page {
  /** The path that the page's links are relative to. */
  readonly source: string;
  readonly markdown: string;
}

export interface Content {
  /** Keyed by path on the site, with the extension `.md`. */
  readonly pages: ReadonlyMap<string, Page>;
  /** Repository files that are published unchanged. */
  readonly files: readonly string[];
}

/** Also matches inside code, which at worst publishes one more file. */
const LINK = /\]\(([^)\s]+)|^\[[^\]]+\]: +(\S+)|\b(?:href|src)="([^"]+)"/gm;
const UNSEARCHABLE = '---\nsearch: false\n---\n';

export const toFilePath = (path: string): string => (path.startsWith('docs/') ? path.slice(5) : `project/${path}`);

/** Returns the page that shows a repository path. Images and other binary files have none. */
function toPagePath(path: string): string | undefined {
  if (path.endsWith('.md')) return toFilePath(path).replace(/(?<=^|\/)README\.md$/, 'index.md');
  if (!FILES.includes(path)) return `${toFilePath(path)}/index.md`;
  return path.endsWith('.svg') || !isUtf8(readFile(path)) ? undefined : `${toFilePath(path)}.md`;
}

/** Returns the URL for a link in the file `from`, without the base path. A dead link is left for the link check. */
export function toUrl(from: string, href: string): string | undefined {
  const path = resolveLink(from, href);
  if (path === undefined) return undefined;
  const page = toPagePath(path);
  if (page === undefined) return `/${toFilePath(path)}`;
  // Anchors in other files are GitHub's line numbers.
  const anchor = path.endsWith('.md') ? href.replace(/^[^#]*/, '') : '';
  return `/${page.replace(/(?<=^|\/)index\.md$/, '').replace(/\.md$/, '.html')}${anchor}`;
}

function formatDirectoryPage(path: string): string {
  const items = listDirectory(path).map((file) => `- [\`${posix.relative(path, file)}\`](/${file})\n`);
  return `${UNSEARCHABLE}# \`${path}/\`\n\n${items.join('')}`;
}

/** A direct link to a script or a configuration file would download it instead of showing it. */
function formatFilePage(path: string): string {
  const text = readFile(path).toString().trimEnd();
  const fence = `\`\`\`${(text.match(/`+/g) ?? []).sort().at(-1) ?? ''}`;
  const download = `<a download href="/${path}">Download</a> \`${path}\``;
  const code = `${fence}${posix.extname(path).slice(1)}\n${text}\n${fence}`;
  return `${UNSEARCHABLE}# ${posix.basename(path)}\n\n${download}\n\n${code}\n`;
}

export function collectContent(entryPoints: readonly string[]): Content {
  const paths = new Set(entryPoints);
  const pages = new Map<string, Page>();
  const files: string[] = [];
  for (const source of paths) {
    const pagePath = toPagePath(source);
    if (FILES.includes(source) && !source.endsWith('.md')) {
      files.push(source);
      if (pagePath !== undefined) pages.set(pagePath, { source, markdown: formatFilePage(source) });
      continue;
    }
    const markdown = source.endsWith('.md') ? readFile(source).toString() : formatDirectoryPage(source);
    pages.set(pagePath!, { source, markdown });
    for (const [, inline, reference, attribute] of markdown.matchAll(LINK)) {
      const target = resolveLink(source, inline ?? reference ?? attribute!);
      if (target !== undefined) paths.add(target);
    }
  }
  return { pages, files };
}
