/** Finds a file that would weaken another one in a route's backend, which `haproxy -c` accepts. */
import type { OptionFiles } from '../common/setup.ts';
import { GLOBAL, isSnippetKey } from '../includes/include-files.ts';

/** Captures the rule set and the action. */
const RULE =
  /^[ \t]*(http-request|http-response|http-after-response|tcp-(?:request|response)[ \t]+content)[ \t]+(\S+)/gm;
/** These end their rule set. */
const FINAL_ACTIONS = ['allow', 'accept'];
/** HAProxy merges ACLs of the same name, and ignores all but the first use of a counter. */
const SHARED_NAME = /^[ \t]*(?:(acl)[ \t]+(\S+)|(?:http-request|tcp-request[ \t]+content)[ \t]+(track-sc\d+))/gm;

type Files = readonly (readonly [name: string, text: string])[];

export function findOptionFault({ texts, snippets }: OptionFiles): string | undefined {
  const files = [...texts].filter(([name]) => name !== GLOBAL);
  return snippets.length === 0 ? undefined : (findSkippedRules(files) ?? findSharedName(files));
}

function findSkippedRules(files: Files): string | undefined {
  const rules = files.flatMap(([file, text], position) =>
    [...text.matchAll(RULE)].map(([, set = '', action = '']) => ({
      file,
      position,
      set: set.replace(/\s+/, ' '),
      action,
    })),
  );
  const finals = rules.filter(({ action }) => FINAL_ACTIONS.includes(action));
  // Roster's own rules for `strip` follow too.
  const final = finals.find(
    ({ set, position }) => set === 'http-request' || rules.some((rule) => rule.set === set && rule.position > position),
  );
  return (
    final && `"${final.set} ${final.action}" in ${final.file}.conf would skip later rules; negate its condition instead`
  );
}

function findSharedName(files: Files): string | undefined {
  const owners = new Map<string, string>();
  for (const [file, text] of files) {
    for (const [, ...words] of text.matchAll(SHARED_NAME)) {
      const name = words.filter(Boolean).join(' ');
      const owner = owners.get(name) ?? file;
      if (owner !== file && isSnippetKey(file))
        return `"${name}" is in both ${owner}.conf and ${file}.conf; change one`;
      owners.set(name, owner);
    }
  }
  return undefined;
}
