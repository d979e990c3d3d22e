import { expect, it } from 'vitest';
import { parseDirectives } from '../../../../confd/proxies/nginx/syntax.ts';

it('finds the directives among comments, quotes, variables and blocks', () => {
  const text = `# a; {\nset $a "x;}\\"" 'y#';b $\{c}d e#f; if ($a) { g; } unfinished`;
  const directives = parseDirectives(text);
  expect(directives.map(({ words }) => words)).toEqual([
    ['set', '$a', 'x;}\\"', 'y#'],
    ['b', '$\x7bc}d', 'e#f'],
    ['if', '($a)'],
  ]);
  const { start, end, children } = directives[2]!;
  expect([text.slice(start, end), children?.map(({ words }) => words)]).toEqual(['if ($a) { g; }', [['g']]]);
});
