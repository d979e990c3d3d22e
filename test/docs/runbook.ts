/** Runs a page section by section, unchanged, so that a test can act in between. */
import { execFile } from 'node:child_process';
import { commandsOf, readPage } from './pages.ts';

/** Returns the commands of each section that has any, by heading. */
export function readRunbook(page: string): Record<string, string> {
  const sections = readPage(page)
    .split(/^## /m)
    .map((text) => [text.split('\n')[0], commandsOf(text).map(({ commands }) => commands).join('')]);
  return Object.fromEntries(sections.filter(([, commands]) => commands !== ''));
}

/** Runs Bash commands. Functions and exported variables carry over to the next call in the same directory. */
export function runInSession(directory: string, PATH: string, commands: string, input = ''): Promise<string> {
  const script = `set -e; touch .session; . ./.session; trap '{ export -p; declare -f; } > .session' EXIT\n${commands}`;
  return new Promise((resolve, reject) => {
    const options = { cwd: directory, env: { PATH }, timeout: 150_000 };
    const child = execFile('bash', ['--norc', '-c', script], options, (error, stdout) =>
      error === null ? resolve(stdout) : reject(new Error(`${error.message}\n${stdout}`)),
    );
    // The commands may exit without reading it.
    child.stdin!.on('error', () => {}).end(input);
  });
}
