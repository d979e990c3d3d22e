import { readdirSync } from 'node:fs';
import { expect, it } from 'vitest';
import { readPage } from './pages.ts';

const FIRST_SCREEN_LINES = 30;

/** Returns the pages in `docs/` that the index lists under a heading. */
function listPages(kind: string): string[] {
  const section = readPage('docs/README.md')
    .split(/^## /m)
    .find((text) => text.startsWith(`${kind}\n`))!;
  return [...section.matchAll(/^- \[.*?\]\(([\w-]+\.md)\)/gm)].map(([, page]) => page!);
}

it('lists every page in the index under exactly one kind', () => {
  const listed = ['Tutorial', 'How-to guides', 'Explanations', 'Reference'].flatMap(listPages);
  const pages = readdirSync('docs').filter((name) => name.endsWith('.md') && name !== 'README.md');
  expect(listed.sort()).toEqual(pages.sort());
});

it.each(['Tutorial', 'How-to guides'].flatMap(listPages))(
  '%s states its prerequisites and shows an example on its first screen',
  (page) => {
    const firstScreen = readPage(`docs/${page}`).split('\n').slice(0, FIRST_SCREEN_LINES).join('\n');
    expect(firstScreen).toContain('You need');
    expect(firstScreen).toMatch(/^ *```(?!mermaid)\w/m);
  },
);
