import { fileURLToPath } from 'node:url';
import { slug } from 'github-slugger';
import { defineConfig } from 'vitepress';
import { checkLinks } from '../check-links.ts';
import { collectContent, toUrl } from '../content.ts';
import { markDefinitionTables } from '../definition-tables.ts';
import { useGitHubMarkdown } from '../github-markdown.ts';
import { rewriteLinks } from '../links.ts';
import { listDirectory } from '../repository.ts';
import { addRowAnchors, SEARCH_OPTIONS } from '../search.ts';
import { buildSidebar } from '../sidebar.ts';
import { stageContent } from '../stage.ts';

const PROJECT_PAGES = {
  Overview: 'README.md',
  Examples: 'examples/README.md',
  Changelog: 'CHANGELOG.md',
  Contributing: 'CONTRIBUTING.md',
  'Security policy': 'SECURITY.md',
};

const base = `/${process.env.ROSTER_SITE_BASE ?? ''}/`.replace(/\/+/g, '/');
const srcDir = fileURLToPath(new URL('../dist/pages', import.meta.url));
const manual = listDirectory('docs').filter((path) => path.endsWith('.md'));
const content = collectContent([...manual, ...Object.values(PROJECT_PAGES)]);
stageContent(content, srcDir);

export default defineConfig({
  title: 'Roster',
  description: 'Service discovery and configuration with an etcd-compatible key-value store',
  base,
  srcDir,
  outDir: 'dist/html',
  cacheDir: 'dist/cache',
  // Keeps the sidebar and the list of pages out of each page's HTML.
  metaChunk: true,
  head: [['link', { rel: 'icon', href: `${base}icon.svg` }]],
  markdown: {
    anchor: { slugify: (text: string) => slug(text) },
    // It would consume text in braces.
    attrs: { disable: true },
    config: (md) => {
      useGitHubMarkdown(md);
      rewriteLinks(md, content, base);
      addRowAnchors(md);
      markDefinitionTables(md);
    },
  },
  themeConfig: {
    logo: { src: '/icon.svg', alt: '' },
    nav: [
      { text: 'Reference', link: '/reference/', activeMatch: '^/reference/' },
      {
        text: 'Project',
        items: Object.entries(PROJECT_PAGES).map(([text, path]) => ({ text, link: toUrl(path, '')! })),
      },
    ],
    sidebar: buildSidebar(),
    outline: [2, 3],
    search: { provider: 'local', options: SEARCH_OPTIONS },
  },
  // The search index is one large chunk, which loads only when the search opens.
  vite: { build: { chunkSizeWarningLimit: 3000 } },
  buildEnd: ({ outDir }) => checkLinks(outDir, base),
});
