/** Runs a page's commands unmodified, one section at a time, so that a test can act between sections. */
import { execFile } from 'node:child_process';
import { parseCommandBlocks, readPage } from './pages.ts';

/** Returns each section's commands, keyed by heading. Sections without commands are omitted. */
export function readRunbook(page: string, markdown = readPage(page)): Record<string, string> {
  const sections = markdown.split(/^## /m).map((text) => [
    text.split('\n')[0],
    parseCommandBlocks(text)
      .map(({ commands }) => commands)
      .join(''),
  ]);
  return Object.fromEntries(sections.filter(([, commands]) => commands !== ''));
}

/**
 * Runs Bash commands in a terminal, and types `password` at each prompt. Functions and exported variables carry over to
 * the next call in the same directory.
 */
export function runInSession(directory: string, PATH: string, commands: string, password = ''): Promise<string> {
  const script = `set -e; touch .session; . ./.session; trap '{ export -p; declare -f; } > .session' EXIT\n${commands}`;
  return new Promise((resolve, reject) => {
    const options = { cwd: directory, env: { PATH, SHELL: '/bin/bash', NO_COLOR: '1' }, timeout: 150_000 };
    const child = execFile(
      'script',
      ['--quiet', '--return', '--command', script, '/dev/null'],
      options,
      (error, output) =>
        error === null ? resolve(output.replaceAll('\r', '')) : reject(new Error(output, { cause: error })),
    );
    child.stdout!.on('data', (text: string) => {
      if (/password.*: $/i.test(text)) child.stdin!.write(`${password}\n`);
    });
  });
}
