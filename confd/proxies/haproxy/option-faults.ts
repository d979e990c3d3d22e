/** Finds a file that would weaken another one in a route's backend, which `haproxy -c` accepts. */
import type { OptionFiles } from '../common/setup.ts';
import { GLOBAL, isSnippetKey } from '../includes/include-files.ts';

const RULE_SET = /^(?:http-(?:request|response|after-response)|tcp-(?:request|response))$/;
/** These end their rule set. */
const FINAL_ACTIONS = ['allow', 'accept'];
/** Escapes and environment variables can spell any word. */
const COMPUTED_WORD = /^[^(]*[\\$]/;

interface Line {
  readonly file: string;
  /** Such as `acl`, `http-request` or `tcp-request content`. */
  readonly directive: string;
  /** A rule's action, or an ACL's name. */
  readonly subject: string;
  readonly isRule: boolean;
}

/** Only the first words matter, and none of them can contain a space or a `#`. */
function parseLines(file: string, text: string): Line[] {
  return text.split('\n').map((line) => {
    const words = line.replace(/#.*|["']/g, '').match(/\S+/g) ?? [];
    const [first = ''] = words;
    const length = first.startsWith('tcp-') ? 2 : 1;
    const subject = RULE_SET.test(first) || first === 'acl' ? (words[length] ?? '') : '';
    return { file, directive: words.slice(0, length).join(' '), subject, isRule: RULE_SET.test(first) };
  });
}

export function findOptionFault({ texts, snippets }: OptionFiles): string | undefined {
  if (snippets.length === 0) return undefined;
  const lines = [...texts].flatMap(([file, text]) => (file === GLOBAL ? [] : parseLines(file, text)));
  const computed = lines.find(({ directive, subject }) =>
    [directive, subject].some((word) => COMPUTED_WORD.test(word)),
  );
  if (computed !== undefined) return `a keyword in ${computed.file}.conf has an escape or a variable; spell it out`;
  return findSkippedRules(lines.filter(({ isRule }) => isRule)) ?? findSharedName(lines);
}

function findSkippedRules(rules: readonly Line[]): string | undefined {
  const lastFiles = new Map(rules.map(({ directive, file }) => [directive, file]));
  // Roster's own rules for `strip` follow too.
  lastFiles.delete('http-request');
  const final = rules.find(
    ({ file, directive, subject }) => FINAL_ACTIONS.includes(subject) && lastFiles.get(directive) !== file,
  );
  return (
    final &&
    `"${final.directive} ${final.subject}" in ${final.file}.conf would skip later rules; negate its condition instead`
  );
}

/** HAProxy merges ACLs of the same name, and ignores all but the first use of a counter. */
function findSharedName(lines: readonly Line[]): string | undefined {
  const owners = new Map<string, string>();
  for (const { file, directive, subject } of lines) {
    if (directive !== 'acl' && !/^track-sc\d/.test(subject)) continue;
    const name = directive === 'acl' ? `acl ${subject}` : subject;
    const owner = owners.get(name) ?? file;
    if (owner !== file && isSnippetKey(file)) return `"${name}" is in both ${owner}.conf and ${file}.conf; change one`;
    owners.set(name, owner);
  }
  return undefined;
}
