/**
 * Runs the transcripts in testdata/. Set REWRITE_TRANSCRIPTS=1 to regenerate the expected output, then review the diff.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { Transcript } from './transcript.ts';

const folder = fileURLToPath(new URL('testdata/', import.meta.url));

/** Returns the transcript with the actual output after each `----`. */
function played(source: string): string {
  const transcript = new Transcript();
  return `${source
    .trimEnd()
    .split(/\n\n+/)
    .map((block) => {
      const [head] = block.split(/\n?^----$/m);
      const commands = head!.split('\n').filter((line) => line.trim() !== '' && !line.startsWith('#'));
      if (commands.length === 0) return block;
      return `${head!.trimEnd()}\n----\n${transcript.run(commands)}`;
    })
    .join('\n\n')}\n`;
}

describe('raft transcripts', () => {
  for (const name of readdirSync(folder).filter((file) => file.endsWith('.txt'))) {
    it(name.replace('.txt', '').replaceAll('-', ' '), () => {
      const source = readFileSync(folder + name, 'utf8');
      const result = played(source);
      if (process.env.REWRITE_TRANSCRIPTS === '1') writeFileSync(folder + name, result);
      else expect(result).toBe(source);
    });
  }
});
