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
  buildFullProgram,
  Context,
  formatOverview,
  generateCompletion,
  listApis,
  ROSTER_GROUPS,
  renderCompletionScript,
  SHELLS,
  TUTORIAL_HELP,
  V3_GROUPS,
} from '../dist/packaging/commands.js';
import { copyDeclarations } from './commonjs-types.mjs';
import { formatManBody, formatManPage } from './man-page.mjs';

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

async function readHelp(...words) {
  const args = [join(root, 'dist/server/main.js'), ...words, '--help'];
  return (await promisify(execFile)(process.execPath, args, { env })).stdout;
}

/** Parses lines of the form `  NAME  DESCRIPTION`. A description may span several lines. */
function parseTerms(help) {
  return [...help.matchAll(/^ {2}(?:-\w, )?([a-z-][\w-]*)(?: \S+)*?(?: {2,}|\n {6,})(\S.*(?:\n {6,}\S.*)*)/gm)].map(
    ([, word, text]) => ({ word, text: text.replace(/\s+/g, ' ') }),
  );
}

/** Returns the subcommands named in a command's usage lines or in its Commands section. */
function parseSubcommands(command, help) {
  const used = [...help.matchAll(new RegExp(`^(?:usage:| {6}) roster ${command} ([a-z][a-z-]*)`, 'gm'))];
  const listed = parseTerms(/^Commands:\n([\s\S]*?)(?:\n\n|$)/m.exec(help)?.[0] ?? '').filter(
    ({ word }) => word !== 'help',
  );
  return [...used.map(([, word]) => ({ word, text: '' })), ...listed];
}

const help = await readHelp();
const commands = parseTerms(help);
const helpTexts = await Promise.all(commands.map(async ({ word }) => (word === 'version' ? '' : readHelp(word))));
const pages = [];
const completionNodes = [{ path: '', words: commands, flags: [{ word: '--help', text: 'print help' }] }];
for (const [i, { word: command, text: summary }] of commands.entries()) {
  const subcommands = parseSubcommands(command, helpTexts[i]);
  const flags = parseTerms(helpTexts[i]).filter(({ word }) => word.startsWith('--'));
  completionNodes.push({ path: command, words: subcommands, flags });
  const parts = [helpTexts[i]];
  for (const { word } of subcommands) {
    const subcommandHelp = command === 'registrator' ? await readHelp(command, word) : undefined;
    if (subcommandHelp !== undefined) parts.push(subcommandHelp);
    completionNodes.push({
      path: `${command} ${word}`,
      words: [],
      flags:
        subcommandHelp === undefined ? flags : parseTerms(subcommandHelp).filter((term) => term.word.startsWith('--')),
    });
  }
  if (helpTexts[i] !== '') pages.push({ name: `roster-${command}`, summary, help: parts.join('\n') });
}
const names = ['roster', ...pages.map(({ name }) => name), 'rosterctl'];
pages.push({ name: 'roster', summary: description, help });

const files = new Map();
for (const shell of SHELLS) {
  const toFileName = COMPLETION_FILES[shell];
  files.set(`completion/${shell}/${toFileName('roster')}`, renderCompletionScript(shell, 'roster', completionNodes));
  files.set(`completion/${shell}/${toFileName('rosterctl')}`, await generateCompletion(shell, context, listApis()));
}
files.set('man/rosterctl.1', await formatRosterctlPage());
for (const page of pages) {
  const others = names.filter((name) => name !== page.name);
  files.set(`man/${page.name}.1`, formatManPage({ ...page, version, others }));
}
for (const { types } of Object.values(exports)) if (existsSync(join(root, types))) copyDeclarations(join(root, types));
for (const directory of ['man', 'completion']) rmSync(join(root, 'dist', directory), { recursive: true, force: true });
for (const [name, content] of files) {
  const path = join(root, 'dist', name);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, content);
}

/** Formats a single page with the usage, description and flags of every command. */
async function formatRosterctlPage() {
  const groups = [...V3_GROUPS, ...ROSTER_GROUPS];
  const program = await buildFullProgram(groups, context);
  const listLeafCommands = (command) =>
    command.commands.length === 0 ? [command] : command.commands.flatMap(listLeafCommands);
  const [, flags] = /^Options:\n(.*?)\n\n/ms.exec(program.helpInformation());
  const overview = formatOverview(groups, program.createHelp());
  const head = formatManPage({
    name: 'rosterctl',
    summary: program.description(),
    version,
    help: `Usage: rosterctl [flags] COMMAND [flags]\n\n${overview}\n\n${TUTORIAL_HELP}\n\nGlobal flags:\n${flags}`,
    others: [],
  });
  const sections = program.commands.flatMap(listLeafCommands).flatMap((command) => {
    const [usage, ...rest] = command.helpInformation().split('\n');
    const title = usage.replace(/^Usage: /, '').replaceAll('-', '\\-');
    return [`.SS "${title.replaceAll('"', '\\(dq')}"`, ...formatManBody(rest.join('\n'), '.PP\n')];
  });
  return `${head}.SH COMMAND REFERENCE\n${sections.join('\n')}\n.SH SEE ALSO\n\\fBroster\\fR(1)\n`;
}
