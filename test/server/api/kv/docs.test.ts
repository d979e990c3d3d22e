import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { TestMember } from '../security/member.ts';

/** Runs every example in docs/http.md verbatim and in order against a fresh store. */

interface Example {
  command: string;
  output: string;
}

const page = readFileSync(new URL('../../../../docs/http.md', import.meta.url), 'utf8');
const examples: Example[] = [...page.matchAll(/```console\n([\s\S]*?)```/g)].flatMap(([, block]) =>
  block!
    .split(/^\$ /m)
    .slice(1)
    .map((part) => {
      const end = part.indexOf('\n');
      return { command: part.slice(0, end), output: part.slice(end + 1) };
    }),
);

let member: TestMember;
beforeAll(async () => {
  member = await TestMember.start();
});
afterAll(() => member.stop());

/**
 * Runs an example and returns its output. Watches never exit on their own, so they are interrupted once the expected
 * output arrives.
 */
function runExample({ command, output }: Example): Promise<string> {
  const resolvedCommand = command.replaceAll('localhost:2379', member.endpoint);
  return new Promise((resolve) => {
    // Use a separate process group so that SIGINT reaches curl as it would in a terminal.
    const child = spawn('bash', ['-c', resolvedCommand], { detached: true, stdio: ['ignore', 'pipe', 'ignore'] });
    let printed = '';
    let timer: NodeJS.Timeout | undefined;
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      printed += text;
      // Wait briefly to catch any extra output that the page does not show.
      if (command.includes('watch') && printed.length >= output.length)
        timer ??= setTimeout(() => process.kill(-child.pid!, 'SIGINT'), 200);
    });
    child.once('close', () => {
      clearTimeout(timer);
      const normalized = printed.replace(/"4b56[0-9a-f]{12}"/g, '"4b56xxxxxxxxxxxx"');
      resolve(normalized.replace(/"time":"[^"]*"/g, '"time":"2026-01-31T12:00:00.000Z"'));
    });
  });
}

describe('docs/http.md', () => {
  it('has examples', () => {
    expect(examples.length).toBeGreaterThan(25);
    expect(page.match(/curl/g)!.length).toBeGreaterThan(examples.length);
  });

  it('shows the actual output of each example', async () => {
    for (const example of examples) expect(await runExample(example), example.command).toBe(example.output);
  });
});
