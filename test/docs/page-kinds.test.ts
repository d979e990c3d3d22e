import { readdirSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { readPage } from './pages.ts';

const GUIDE_WORDS_MAX = 1_000;
const FIRST_SCREEN_LINES = 30;

/** Returns the pages in `docs/` that the index lists under a heading. */
function listPages(kind: string): string[] {
  const section = readPage('docs/README.md')
    .split(/^## /m)
    .find((text) => text.startsWith(`${kind}\n`))!;
  return [...section.matchAll(/^- \[.*?\]\(([\w-]+\.md)\)/gm)].map(([, page]) => page!);
}

function countProseWords(text: string): number {
  const prose = text.replace(/^ *```.*?^ *```$/gms, '').replace(/<a id="[^"]*"><\/a>|\]\([^)]*\)/g, '');
  return prose.split(/\s+/).filter((word) => /\w/.test(word)).length;
}

it('lists every page in the index under exactly one kind', () => {
  const listed = ['Tutorial', 'How-to guides', 'Explanations', 'Reference'].flatMap(listPages);
  const pages = readdirSync('docs').filter((name) => name.endsWith('.md') && name !== 'README.md');
  expect(listed.sort()).toEqual(pages.sort());
});

describe.each(['Tutorial', 'How-to guides'].flatMap(listPages))('%s', (page) => {
  const text = readPage(`docs/${page}`);

  it('states its prerequisites and shows an example on its first screen', () => {
    const firstScreen = text.split('\n').slice(0, FIRST_SCREEN_LINES).join('\n');
    expect(firstScreen).toContain('You need');
    expect(firstScreen).toMatch(/^ *```(?!mermaid)\w/m);
  });

  it('leaves the exact rules to the reference', () => {
    expect(countProseWords(text)).toBeLessThanOrEqual(GUIDE_WORDS_MAX);
  });
});
