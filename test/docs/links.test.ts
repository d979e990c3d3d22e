import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { RELEASED_VERSIONS } from '../support/released-versions.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));
const read = (path: string) => readFileSync(join(root, path), 'utf8');
const pages = execFileSync('git', ['ls-files', '--cached', '--others', '--exclude-standard', '*.md'], {
  cwd: root,
  encoding: 'utf8',
})
  .split('\n')
  .filter((path) => path !== '' && existsSync(join(root, path)));

/** Returns the explicit anchors, and those that Markdown renderers derive from a page's headings. */
function extractAnchors(text: string): string[] {
  const prose = text.replace(/^ *```.*?^ *```$/gms, '');
  const derived = [...prose.matchAll(/^#+ (.+)$/gm)].map((match) =>
    match[1]!
      .toLowerCase()
      .replace(/\[([^\]]*)\]\([^)]*\)/g, '$1')
      .replace(/[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-'),
  );
  return [...derived, ...[...prose.matchAll(/<a id="([^"]+)">/g)].map(([, id]) => id!)];
}

const git = (...args: string[]) => execFileSync('git', args, { cwd: root, encoding: 'utf8' });

describe('documentation', () => {
  it('links only to files and headings that exist', () => {
    const broken: string[] = [];
    for (const page of pages) {
      const text = read(page).replace(/^```.*?^```$/gms, '');
      for (const [, target] of text.matchAll(/\]\(([^)\s]+)\)/g)) {
        if (/^[a-z]+:/.test(target!)) continue;
        const [path, anchor] = target!.split('#') as [string, string?];
        const file = path === '' ? page : join(dirname(page), path);
        if (!existsSync(join(root, file))) broken.push(`${page}: ${target}`);
        else if (anchor !== undefined && !extractAnchors(read(file)).includes(anchor))
          broken.push(`${page}: ${target}`);
      }
    }
    expect(pages).toContain('README.md');
    expect(broken).toEqual([]);
  });

  it('keeps every page and section that the last release had', () => {
    const { commit } = RELEASED_VERSIONS.at(-1)!;
    const released = git('ls-tree', '-r', '--name-only', commit, 'docs', 'README.md').match(/^.*\.md$/gm)!;
    const lost = released.flatMap((page) => {
      if (!pages.includes(page)) return page;
      const anchors = extractAnchors(read(page));
      // A link to a page's title leads to the top of the page either way.
      const [, ...sections] = extractAnchors(git('show', `${commit}:${page}`));
      return sections.filter((anchor) => !anchors.includes(anchor)).map((anchor) => `${page}#${anchor}`);
    });
    expect(lost).toEqual([]);
  });

  it('makes every page reachable from the README', () => {
    const reached = new Set(['README.md']);
    for (const page of reached) {
      for (const [, target] of read(page).matchAll(/\]\(([^)#\s]+\.md)[^)]*\)/g)) {
        if (!/^[a-z]+:/.test(target!)) reached.add(join(dirname(page), target!));
      }
    }
    expect(pages.filter((page) => !page.startsWith('test/') && !reached.has(page))).toEqual([]);
  });
});
