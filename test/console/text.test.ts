import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { words } from '../../console/text/zh-cn.ts';
import { EVENT_PHRASES, EVENT_TEXTS } from '../../model/events/event-text.ts';

/** Matches translatable strings in the source: `t('...')` and the plural form in `count(n, 'one', '{n} many')`. */
const PATTERNS = [/\bt\(\s*'((?:[^'\\]|\\.)*)'/g, /'\s*,\s*'([^']*\{n\}[^']*)',?\s*\)/g];

it('every console string has a translation with the same placeholders', () => {
  const files = readdirSync('console', { recursive: true, encoding: 'utf8' }).filter((name) => /\.tsx?$/.test(name));
  const texts = files.flatMap((name) => {
    const code = readFileSync(join('console', name), 'utf8');
    return PATTERNS.flatMap((pattern) => [...code.matchAll(pattern)].map(([, text]) => text!));
  });
  texts.push(...Object.values(EVENT_TEXTS), ...Object.values(EVENT_PHRASES));
  expect(texts.length).toBeGreaterThan(200);
  expect(texts.filter((text) => words[text] === undefined)).toEqual([]);
  const listPlaceholders = (text: string) => [...text.matchAll(/\{\w+\}/g)].map(([name]) => name).sort();
  expect(
    Object.entries(words).filter(
      ([text, translation]) => listPlaceholders(text).join() !== listPlaceholders(translation).join(),
    ),
  ).toEqual([]);
});
