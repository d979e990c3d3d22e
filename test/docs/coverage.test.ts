import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { parseCommandBlocks, readPage, SKIPPED_BLOCKS } from './pages.ts';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const pages = execFileSync('git', ['ls-files', '--cached', '--others', '--exclude-standard', '*.md', ':!test'], {
  cwd: ROOT,
  encoding: 'utf8',
})
  .trim()
  .split('\n');
const isSkipped = (page: string, commands: string) =>
  SKIPPED_BLOCKS.some((block) => block.page === page && commands.startsWith(block.startsWith));

/** Patterns for the pages that the tests execute. A template variable in a path matches any name. */
const testedPagePatterns = readdirSync(join(ROOT, 'test/docs'))
  .filter((name) => name.endsWith('.test.ts'))
  // This guide is tested alongside the other tests that need a Kubernetes API server.
  .concat('../registrator/sources/kubernetes/cluster.test.ts')
  .flatMap((name) => [
    ...readFileSync(join(ROOT, 'test/docs', name), 'utf8').matchAll(/(?:followPage|readRunbook)\(\s*['`]([^'`]+)/g),
  ])
  .map(([, path]) => new RegExp(`^${path!.replaceAll('.', '\\.').replace(/\$\{\w+\}/, '[^/]+')}$`));

describe('the commands in the documentation', () => {
  it('are all run by a test, except those in SKIPPED_BLOCKS', () => {
    const neverRun = pages
      .filter((page) => !testedPagePatterns.some((pattern) => pattern.test(page)))
      .flatMap((page) => parseCommandBlocks(readPage(page)).map(({ commands }) => ({ page, commands })))
      .filter(({ page, commands }) => !isSkipped(page, commands));
    expect(neverRun).toEqual([]);
  });

  it('are skipped only with a reason, one block per entry', () => {
    for (const { page, startsWith, reason } of SKIPPED_BLOCKS) {
      const blocks = parseCommandBlocks(readPage(page)).filter(({ commands }) => commands.startsWith(startsWith));
      expect(blocks, `${page}: ${startsWith}`).toHaveLength(1);
      expect(reason).not.toBe('');
    }
  });

  it('are all in code blocks that the test parser recognizes', () => {
    const pagesWithUnparsedBlocks = pages.filter((page) => {
      const text = readPage(page);
      const fences = text.match(/^\s*(?:```|~~~)\s*(?:sh|bash|shell|zsh|console)\b/gm) ?? [];
      return fences.length !== parseCommandBlocks(text).length;
    });
    // The examples on this page are run by test/server/api/kv/docs.test.ts.
    expect(pagesWithUnparsedBlocks).toEqual(['docs/http.md']);
  });
});
