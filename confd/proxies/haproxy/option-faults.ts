/** Finds a file that would weaken another one in a route's backend, which `haproxy -c` accepts. */
import type { OptionFiles } from '../common/setup.ts';
import { GLOBAL, isSnippetKey } from '../includes/include-files.ts';

const ALLOW_RULE = /^[ \t]*http-request[ \t]+allow\b/m;
/** HAProxy merges ACLs of the same name, and ignores all but the first use of a counter. */
const SHARED_NAME = /^[ \t]*(?:(acl)[ \t]+(\S+)|http-request[ \t]+(track-sc\d+))/gm;

export function findOptionFault({ texts, snippets }: OptionFiles): string | undefined {
  if (snippets.length === 0) return undefined;
  const owners = new Map<string, string>();
  for (const [file, text] of texts) {
    if (file === GLOBAL) continue;
    if (ALLOW_RULE.test(text)) return `"http-request allow" in ${file}.conf would skip later rules; use "deny unless"`;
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
