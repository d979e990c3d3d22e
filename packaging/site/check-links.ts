import { readdirSync, readFileSync } from 'node:fs';
import { join, sep } from 'node:path';
import { isExternal } from './repository.ts';

/** Throws unless every internal link and image in the built HTML leads to a file, and to an anchor if it names one. */
export function checkLinks(directory: string, base: string): void {
  const anchors = new Map<string, Set<string>>();
  const links: { page: string; href: string }[] = [];
  for (const name of readdirSync(directory, { recursive: true, encoding: 'utf8' })) {
    const page = base + name.replaceAll(sep, '/');
    const html = name.endsWith('.html') ? readFileSync(join(directory, name), 'utf8') : '';
    anchors.set(page, new Set(Array.from(html.matchAll(/<\w[^<>]*? id="([^"]+)"/g), ([, id]) => id!)));
    for (const [, href] of html.matchAll(/<\w[^<>]*? (?:href|src)="([^"]+)"/g)) links.push({ page, href: href! });
  }
  const dead = links.filter(({ page, href }) => {
    if (isExternal(href)) return false;
    const { pathname, hash } = new URL(href, `https://site.invalid${page}`);
    const ids = anchors.get(decodeURIComponent(pathname).replace(/\/$/, '/index.html'));
    return ids === undefined || (hash !== '' && !ids.has(decodeURIComponent(hash.slice(1))));
  });
  if (dead.length === 0) return;
  const lines = dead.map(({ page, href }) => `\n  ${page}: ${href}`);
  throw new Error(`the site has dead links; fix them in the Markdown:${lines.join('')}`);
}
