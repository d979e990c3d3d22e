/**
 * Runs the transcripts in testdata/. Set REWRITE_TRANSCRIPTS=1 to regenerate the expected output, then review the diff.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { Transcript } from './transcript.ts';

const directory = fileURLToPath(new URL('testdata/', import.meta.url));

/** Returns the transcript with the actual output after each `----`. */
function runTranscript(source: string): string {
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
  for (const name of readdirSync(directory).filter((file) => file.endsWith('.txt'))) {
    it(name.replace('.txt', '').replaceAll('-', ' '), () => {
      const source = readFileSync(directory + name, 'utf8');
      const result = runTranscript(source);
      if (process.env.REWRITE_TRANSCRIPTS === '1') writeFileSync(directory + name, result);
      else expect(result).toBe(source);
    });
  }
});
