import { execFile } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { rosterctl } from '../ctl/run-ctl.ts';
import { rosterMain } from '../support/roster.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));

/** Returns the words of each `roster` and `rosterctl` command on a page, from both code blocks and inline code. */
function extractCommands(text: string): string[][] {
  const blocks = [...text.matchAll(/^```sh\n(.*?)^```$/gms)].flatMap(([, block]) =>
    block!.replaceAll('\\\n', ' ').split('\n'),
  );
  const inline = [...text.replace(/^```.*?^```$/gms, '').matchAll(/`([^`]+)`/g)].map(([, code]) => code);
  return [...blocks, ...inline].flatMap((line) => {
    const words = line!
      .replace(/(^|\s)#.*$/, '')
      .split(/[|;]|&&|\$\(/)[0]!
      .trim()
      .split(/\s+/);
    while (words[0] === 'npx' || /^[A-Z_]+=/.test(words[0] ?? '')) words.shift();
    return /^roster(?:ctl)?$/.test(words[0] ?? '') && words.length > 1 ? [words] : [];
  });
}

async function runForOutput(program: string, args: string[]): Promise<string> {
  const { stdout, stderr } =
    program === 'rosterctl'
      ? await rosterctl(args)
      : await promisify(execFile)(process.execPath, [rosterMain, ...args]).catch((error) => error);
  return `${stdout}${stderr}`;
}

const helpCache = new Map<string, Promise<string>>();
/** Returns the `--help` output for a one- or two-word command. */
function readHelp([program, ...words]: string[]): Promise<string> {
  const flag = words.findIndex((word) => !/^[a-z][a-z-]*$/.test(word));
  const command = words.slice(0, Math.min(2, flag < 0 ? words.length : flag));
  // `roster` and `roster config check` take the flags of `roster serve`.
  if (program === 'roster' && (command.length === 0 || command.join(' ') === 'config check'))
    command.splice(0, 2, 'serve');
  const line = [program, ...command].join(' ');
  if (!helpCache.has(line)) helpCache.set(line, runForOutput(program!, [...command, '--help']));
  return helpCache.get(line)!;
}

it('the documentation mentions only commands and flags that exist', async () => {
  const unknown: { page: string; command: string; missing: string[] }[] = [];
  const globalFlagsHelp = await runForOutput('rosterctl', ['options']);
  const pages = ['README.md', 'CONTRIBUTING.md'].concat(
    readdirSync(`${root}/docs`, { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith('.md'))
      .map((name) => `docs/${name}`),
  );
  for (const page of pages) {
    for (const words of extractCommands(readFileSync(`${root}/${page}`, 'utf8'))) {
      const help = `${await readHelp(words)}${words[0] === 'rosterctl' ? globalFlagsHelp : ''}`;
      const ownArgs = words.includes('--') ? words.slice(0, words.indexOf('--')) : words;
      const missing = ownArgs
        .map((word) => /^--?([a-zA-Z][\w-]*)/.exec(word)?.[1])
        .filter(
          (flag): flag is string =>
            flag !== undefined && flag !== 'help' && !new RegExp(`--?${flag}(?![\\w-])`).test(help),
        );
      if (missing.length > 0 || /unknown command/i.test(help))
        unknown.push({ page, command: words.join(' '), missing });
    }
  }
  expect(unknown).toEqual([]);
});
