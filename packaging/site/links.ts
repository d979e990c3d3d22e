import type { MarkdownEnv, MarkdownRenderer } from 'vitepress';
import { type Content, toFilePath, toUrl } from './content.ts';
import { resolveLink } from './repository.ts';

/** Points links and images, which are relative to a file in the repository, to their places on the site. */
export function rewriteLinks(md: MarkdownRenderer, { pages }: Content, base: string): void {
  const toPageUrl = (source: string, href: string): string =>
    href.startsWith('#') ? href : (toUrl(source, href)?.replace('/', base) ?? href);
  /** Vite adds the base path to images. */
  const toFileUrl = (source: string, href: string, prefix = '/'): string => {
    const path = resolveLink(source, href);
    return path === undefined ? href : prefix + toFilePath(path);
  };

  md.core.ruler.push('repository_links', ({ tokens, env }) => {
    const source = pages.get((env as MarkdownEnv).relativePath)?.source;
    if (source === undefined) return;
    for (const token of tokens.flatMap((block) => block.children ?? block)) {
      if (token.type === 'link_open') token.attrSet('href', toPageUrl(source, token.attrGet('href')!));
      if (token.type === 'image') token.attrSet('src', toFileUrl(source, token.attrGet('src')!));
      if (!token.type.startsWith('html_')) continue;
      token.content = token.content.replace(
        /\b(download href|href|src)="([^"]+)"/g,
        (_, name: string, href: string) => {
          if (name === 'href') return `href="${toPageUrl(source, href)}"`;
          return `${name}="${toFileUrl(source, href, name === 'src' ? '/' : base)}"`;
        },
      );
    }
  });
  // VitePress's own rule would rewrite the links again. `checkLinks` replaces its dead link check.
  delete md.renderer.rules.link_open;
}
