import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { expandCommandPlaceholders } from '../../../confd/reload/placeholders.ts';
import { requirePeers } from '../../support/peers.ts';
import { readEnvInteger } from '../../support/tier.ts';

let directory: string;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'roster-placeholders-'));
});
afterAll(() => rm(directory, { recursive: true }));

const PRINT_COMMAND = "printf '<%s>'";
/** Commands that print the path in angle brackets, with the placeholder in each shell syntax context. */
const COMMANDS_BY_CONTEXT: Readonly<Record<string, string>> = {
  bare: `${PRINT_COMMAND} {{src}}`,
  'in double quotes': `${PRINT_COMMAND} "{{ .src }}"`,
  'in single quotes': `${PRINT_COMMAND} '{{src}}'`,
  'with text attached': `${PRINT_COMMAND} --config={{src}}.bak`,
  'with text attached in quotes': `${PRINT_COMMAND} "--config={{src}}"'.bak'`,
  'in a substitution': `printf %s "$(${PRINT_COMMAND} {{src}})"`,
  'in a quoted substitution': `printf %s "$(${PRINT_COMMAND} "{{src}}")"`,
  'in backquotes': `printf %s "\`${PRINT_COMMAND} {{src}}\`"`,
  'in quotes in backquotes': `x=\`${PRINT_COMMAND} "{{src}}"\`; printf %s "$x"`,
  'in the script of another shell': `sh -c '${PRINT_COMMAND.replaceAll("'", '"')} {{src}}'`,
  'in quotes in the script of another shell': `sh -ec 'printf "<%s>" "{{src}}"'`,
  'in a script in double quotes': `env A=1 sh -c "${PRINT_COMMAND} {{src}}"`,
  'in single quotes in a script in double quotes': `/bin/sh -c "${PRINT_COMMAND} '{{src}}'"`,
  'in a script in a script': `sh -c 'sh -c "printf \\"<%s>\\" {{src}}"'`,
  'in the script of find': `find / -maxdepth 0 -exec sh -c '${PRINT_COMMAND.replaceAll("'", '"')} {{src}}' \\;`,
  'in an assignment': `f={{src}}; ${PRINT_COMMAND} "$f"`,
  'as a default': `${PRINT_COMMAND} \${NOPE:-"{{src}}"}`,
  'after a comment with a quote': `: # it's {{src}}\n${PRINT_COMMAND} {{src}}`,
  'after an escaped quote': `: \\' "\\"" '\\'; ${PRINT_COMMAND} {{src}}`,
  'in a branch of case in a substitution': `printf %s "$(case a in a) ${PRINT_COMMAND} {{src}} ;; esac)"`,
  'beside a redirection': `${PRINT_COMMAND} {{src}} 2>/dev/null >&1`,
  'after a here-document': `cat <<'END' >/dev/null\nit's\nEND\n${PRINT_COMMAND} {{src}}`,
  'as text to print': `printf '%s>' "<{{src}}"`,
};
const segment = fc.string({
  unit: fc.constantFrom(...'ab -;&|()<>[]{}$`\'"\\*?~#!%=\n\té'),
  minLength: 1,
  maxLength: 12,
});
const SAMPLES = [
  'plain-1.conf',
  'a{}b',
  'x;touch MARK;',
  '$(touch MARK)',
  '`touch MARK`',
  "a'b; touch MARK; '",
  '"; touch MARK; "',
  ...(await fc.sample(segment, { numRuns: 20, seed: readEnvInteger('FC_SEED', 2026) })),
];

describe.each(['dash', 'bash', 'busybox'] as const)('a path substituted into a %s command', (shell) => {
  it.for(Object.entries(COMMANDS_BY_CONTEXT))('is passed as a single word %s', ([position, command], context) => {
    if (shell === 'busybox') requirePeers(context, 'busybox');
    const shellArgs = shell === 'busybox' ? ['sh', '-c'] : ['-c'];
    const paths = SAMPLES.map((name) => `/d/${name}`);
    const script = paths
      .map((src) => `${expandCommandPlaceholders(command, { src, dest: '/d' })}\nprintf '\\0'\n`)
      .join('');
    const printed = execFileSync(shell, [...shellArgs, script], { encoding: 'utf8', cwd: directory })
      .split('\0')
      .slice(0, -1);
    const affixes = position.startsWith('with text') ? ['--config=', '.bak'] : ['', ''];
    // find replaces {} in its arguments with the file that it found, however they are quoted.
    const expected = command.startsWith('find / ') ? paths.map((path) => path.replaceAll('{}', '/')) : paths;
    expect(printed).toEqual(expected.map((path) => `<${affixes[0]}${path}${affixes[1]}>`));
    expect(existsSync(join(directory, 'MARK'))).toBe(false);
  });
});

describe('placeholder substitution', () => {
  const unsafePaths = { src: "/d/x');touch MARK", dest: '/d/x' };

  it('inserts plain paths without quoting', () => {
    const files = { src: '/d/.out.1', dest: '/d/out' };
    for (const command of Object.values(COMMANDS_BY_CONTEXT)) {
      expect(expandCommandPlaceholders(command, files)).toBe(command.replace(/\{\{ ?\.?src ?\}\}/g, files.src));
    }
  });

  it.each([
    `python3 -c "open('{{src}}')"`,
    `awk 'BEGIN { getline < "{{src}}" }'`,
    'eval cat {{src}}',
    'ssh host cat {{src}}',
    'sh <<END\ncat {{src}}\nEND',
    'command="cat {{src}}"; $command',
    `: $'{{src}}'`,
    ': \\{{src}}',
    ': $(({{src}}))',
    `: "\${x:-{{src}}}"`,
  ])('rejects a path that could be interpreted as code in another language: %s', (command) => {
    expect(() => expandCommandPlaceholders(command, unsafePaths)).toThrow(
      /\{\{src\}\} is inside a string passed to another command.*separate argument/,
    );
    expect(expandCommandPlaceholders(command, { src: '/d/two words', dest: '/d' })).toContain('/d/two words');
  });

  it('rejects a path that contains a field separator', () => {
    const command = 'docker run --rm -v {{src}}:/etc/app.conf app check';
    expect(() => expandCommandPlaceholders(command, { src: '/d/a:b', dest: '/d' })).toThrow('as a separate argument');
    expect(expandCommandPlaceholders(command, { src: '/d/a b', dest: '/d' })).toContain(" '/d/a b':/etc/app.conf ");
    expect(() => expandCommandPlaceholders('sed s,X,{{src}}, wrapper', { src: '/d/a,b', dest: '/d' })).toThrow(
      'as a separate argument',
    );
  });

  it('passes the raw path in an argument list, but quotes it inside an embedded script', () => {
    expect(expandCommandPlaceholders(['test', '-s', '{{src}}'], unsafePaths)).toEqual(['test', '-s', unsafePaths.src]);
    expect(
      expandCommandPlaceholders(['sh', '-eo', 'pipefail', '-c', 'test -s {{src}}', '{{src}}'], unsafePaths),
    ).toEqual(['sh', '-eo', 'pipefail', '-c', `test -s '/d/x'\\'');touch MARK'`, unsafePaths.src]);
    expect(() => expandCommandPlaceholders(['php', '-r', "require '{{src}}';"], unsafePaths)).toThrow(
      'as a separate argument',
    );
  });

  it('always inserts the configured path into a command that runs after the file is in place', () => {
    expect(expandCommandPlaceholders(`mail -s "new {{dest}}" root`, { dest: '/d/a (old)' })).toBe(
      'mail -s "new /d/a (old)" root',
    );
    expect(expandCommandPlaceholders('{{src}}', { dest: '/d/$&' })).toBe('{{src}}');
  });
});
