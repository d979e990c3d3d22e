import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { fillCommand } from '../../../confd/reload/placeholders.ts';
import { requirePeers } from '../../support/peers.ts';
import { setting } from '../../support/tier.ts';

let folder: string;
beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'roster-placeholders-'));
});
afterAll(() => rm(folder, { recursive: true }));

const SHOW = "printf '<%s>'";
/** Commands that print the path in angle brackets, with the placeholder in each shell syntax context. */
const POSITIONS: Readonly<Record<string, string>> = {
  bare: `${SHOW} {{src}}`,
  'in double quotes': `${SHOW} "{{ .src }}"`,
  'in single quotes': `${SHOW} '{{src}}'`,
  'with text attached': `${SHOW} --config={{src}}.bak`,
  'with text attached in quotes': `${SHOW} "--config={{src}}"'.bak'`,
  'in a substitution': `printf %s "$(${SHOW} {{src}})"`,
  'in a quoted substitution': `printf %s "$(${SHOW} "{{src}}")"`,
  'in backquotes': `printf %s "\`${SHOW} {{src}}\`"`,
  'in quotes in backquotes': `x=\`${SHOW} "{{src}}"\`; printf %s "$x"`,
  'in the script of another shell': `sh -c '${SHOW.replaceAll("'", '"')} {{src}}'`,
  'in quotes in the script of another shell': `sh -ec 'printf "<%s>" "{{src}}"'`,
  'in a script in double quotes': `env A=1 sh -c "${SHOW} {{src}}"`,
  'in single quotes in a script in double quotes': `/bin/sh -c "${SHOW} '{{src}}'"`,
  'in a script in a script': `sh -c 'sh -c "printf \\"<%s>\\" {{src}}"'`,
  'in the script of find': `find / -maxdepth 0 -exec sh -c '${SHOW.replaceAll("'", '"')} {{src}}' \\;`,
  'in an assignment': `f={{src}}; ${SHOW} "$f"`,
  'as a default': `${SHOW} \${NOPE:-"{{src}}"}`,
  'after a comment with a quote': `: # it's {{src}}\n${SHOW} {{src}}`,
  'after an escaped quote': `: \\' "\\"" '\\'; ${SHOW} {{src}}`,
  'in a branch of case in a substitution': `printf %s "$(case a in a) ${SHOW} {{src}} ;; esac)"`,
  'beside a redirection': `${SHOW} {{src}} 2>/dev/null >&1`,
  'after a here-document': `cat <<'END' >/dev/null\nit's\nEND\n${SHOW} {{src}}`,
  'as text to print': `printf '%s>' "<{{src}}"`,
};
const segment = fc.string({
  unit: fc.constantFrom(...'ab -;&|()<>[]{}$`\'"\\*?~#!%=\n\té'),
  minLength: 1,
  maxLength: 12,
});
const SAMPLES = [
  'plain-1.conf',
  'x;touch MARK;',
  '$(touch MARK)',
  '`touch MARK`',
  "a'b; touch MARK; '",
  '"; touch MARK; "',
  ...fc.sample(segment, { numRuns: 20, seed: setting('FC_SEED', 2026) }),
];

describe.each(['dash', 'bash', 'busybox'] as const)('a path substituted into a %s command', (shell) => {
  it.for(Object.entries(POSITIONS))('is passed as a single word %s', ([position, command], context) => {
    if (shell === 'busybox') requirePeers(context, 'busybox');
    const start = shell === 'busybox' ? ['sh', '-c'] : ['-c'];
    const paths = SAMPLES.map((name) => `/d/${name}`);
    const script = paths.map((src) => `${fillCommand(command, { src, dest: '/d' })}\nprintf '\\0'\n`).join('');
    const printed = execFileSync(shell, [...start, script], { encoding: 'utf8', cwd: folder })
      .split('\0')
      .slice(0, -1);
    const added = position.startsWith('with text') ? ['--config=', '.bak'] : ['', ''];
    expect(printed).toEqual(paths.map((path) => `<${added[0]}${path}${added[1]}>`));
    expect(existsSync(join(folder, 'MARK'))).toBe(false);
  });
});

describe('placeholder substitution', () => {
  const odd = { src: "/d/x');touch MARK", dest: '/d/x' };

  it('inserts plain paths without quoting', () => {
    const files = { src: '/d/.out.1', dest: '/d/out' };
    for (const command of Object.values(POSITIONS)) {
      expect(fillCommand(command, files)).toBe(command.replace(/\{\{ ?\.?src ?\}\}/g, files.src));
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
    expect(() => fillCommand(command, odd)).toThrow(
      /\{\{src\}\} is inside a string passed to another command.*separate argument/,
    );
    expect(fillCommand(command, { src: '/d/two words', dest: '/d' })).toContain('/d/two words');
  });

  it('rejects a path that contains a field separator', () => {
    const command = 'docker run --rm -v {{src}}:/etc/app.conf app check';
    expect(() => fillCommand(command, { src: '/d/a:b', dest: '/d' })).toThrow('as a separate argument');
    expect(fillCommand(command, { src: '/d/a b', dest: '/d' })).toContain(" '/d/a b':/etc/app.conf ");
    expect(() => fillCommand('sed s,X,{{src}}, wrapper', { src: '/d/a,b', dest: '/d' })).toThrow(
      'as a separate argument',
    );
  });

  it('passes the raw path in an argument list, but quotes it inside an embedded script', () => {
    expect(fillCommand(['test', '-s', '{{src}}'], odd)).toEqual(['test', '-s', odd.src]);
    expect(fillCommand(['sh', '-eo', 'pipefail', '-c', 'test -s {{src}}', '{{src}}'], odd)).toEqual([
      'sh',
      '-eo',
      'pipefail',
      '-c',
      `test -s '/d/x'\\'');touch MARK'`,
      odd.src,
    ]);
    expect(() => fillCommand(['php', '-r', "require '{{src}}';"], odd)).toThrow('as a separate argument');
  });

  it('always inserts the configured path into a command that runs after the file is in place', () => {
    expect(fillCommand(`mail -s "new {{dest}}" root`, { dest: '/d/a (old)' })).toBe('mail -s "new /d/a (old)" root');
    expect(fillCommand('{{src}}', { dest: '/d/$&' })).toBe('{{src}}');
  });
});
