/**
 * Final build step. Generates man pages (`dist/man`) and shell completions (`dist/completion`) from the commands' help
 * text, and writes the CommonJS type declarations.
 */
import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import {
  beyond,
  Context,
  completion,
  completionScript,
  fullProgram,
  listApis,
  SHELLS,
  version3,
} from '../dist/packaging/commands.js';
import { copyDeclarations } from './commonjs-types.mjs';
import { bodyOf, manPage } from './man-page.mjs';

const root = fileURLToPath(new URL('..', import.meta.url));
const { version, description, exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
/** The completion file name that each shell expects. */
const COMPLETION_FILES = {
  bash: (program) => program,
  zsh: (program) => `_${program}`,
  fish: (program) => `${program}.fish`,
};
const { env, stdin, stdout, stderr } = process;
const context = new Context({ env, stdin, stdout, stderr, signal: new AbortController().signal });

async function helpOf(...words) {
  const args = [join(root, 'dist/server/main.js'), ...words, '--help'];
  // Node.js 20 would parse these certificates on every startup.
  const options = { env: { ...env, NODE_EXTRA_CA_CERTS: undefined } };
  return (await promisify(execFile)(process.execPath, args, options)).stdout;
}

/** Parses lines of the form `  NAME  DESCRIPTION`. A description may span several lines. */
function termsOf(help) {
  return [...help.matchAll(/^ {2}(?:-\w, )?([a-z-][\w-]*)(?: \S+)*?(?: {2,}|\n {6,})(\S.*(?:\n {6,}\S.*)*)/gm)].map(
    ([, word, text]) => ({ word, text: text.replace(/\s+/g, ' ') }),
  );
}

/** Returns the subcommands named in a command's usage lines or in its Commands section. */
function subcommandsOf(command, help) {
  const used = [...help.matchAll(new RegExp(`^(?:usage:| {6}) roster ${command} ([a-z][a-z-]*)`, 'gm'))];
  const listed = termsOf(/^Commands:\n([\s\S]*?)(?:\n\n|$)/m.exec(help)?.[0] ?? '').filter(
    ({ word }) => word !== 'help',
  );
  return [...used.map(([, word]) => ({ word, text: '' })), ...listed];
}

const help = await helpOf();
const commands = termsOf(help);
const helps = await Promise.all(commands.map(async ({ word }) => (word === 'version' ? '' : helpOf(word))));
const pages = [];
const places = [{ path: '', words: commands, flags: [{ word: '--help', text: 'print help' }] }];
for (const [i, { word: command, text: summary }] of commands.entries()) {
  const subcommands = subcommandsOf(command, helps[i]);
  const flags = termsOf(helps[i]).filter(({ word }) => word.startsWith('--'));
  places.push({ path: command, words: subcommands, flags });
  const parts = [helps[i]];
  for (const { word } of subcommands) {
    const own = command === 'registrator' ? await helpOf(command, word) : undefined;
    if (own !== undefined) parts.push(own);
    places.push({
      path: `${command} ${word}`,
      words: [],
      flags: own === undefined ? flags : termsOf(own).filter((term) => term.word.startsWith('--')),
    });
  }
  if (helps[i] !== '') pages.push({ name: `roster-${command}`, summary, help: parts.join('\n') });
}
const names = ['roster', ...pages.map(({ name }) => name), 'rosterctl'];
pages.push({ name: 'roster', summary: description, help });

const files = new Map();
for (const shell of SHELLS) {
  const nameOf = COMPLETION_FILES[shell];
  files.set(`completion/${shell}/${nameOf('roster')}`, completionScript(shell, 'roster', places));
  files.set(`completion/${shell}/${nameOf('rosterctl')}`, await completion(shell, context, listApis()));
}
files.set('man/rosterctl.1', await rosterctlPage());
for (const page of pages) {
  const others = names.filter((name) => name !== page.name);
  files.set(`man/${page.name}.1`, manPage({ ...page, version, others }));
}
for (const { types } of Object.values(exports)) if (existsSync(join(root, types))) copyDeclarations(join(root, types));
for (const folder of ['man', 'completion']) rmSync(join(root, 'dist', folder), { recursive: true, force: true });
for (const [name, content] of files) {
  const path = join(root, 'dist', name);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, content);
}

/** Formats a single page with the usage, description and flags of every command. */
async function rosterctlPage() {
  const program = await fullProgram([...version3, ...beyond], context);
  const leaves = (command) => (command.commands.length === 0 ? [command] : command.commands.flatMap(leaves));
  const head = manPage({
    name: 'rosterctl',
    summary: program.description(),
    version,
    help: `Usage: rosterctl [flags] COMMAND [flags]\n\nGlobal flags:\n${program.helpInformation().split(/^Options:\n/m)[1]}`,
    others: [],
  });
  const sections = program.commands.flatMap(leaves).flatMap((command) => {
    const [usage, ...rest] = command.helpInformation().split('\n');
    const title = usage.replace(/^Usage: /, '').replaceAll('-', '\\-');
    return [`.SS "${title.replaceAll('"', '\\(dq')}"`, ...bodyOf(rest.join('\n'), '.PP\n')];
  });
  return `${head}.SH COMMAND REFERENCE\n${sections.join('\n')}\n.SH SEE ALSO\n\\fBroster\\fR(1)\n`;
}
