/**
 * Known output differences between rosterctl, which matches etcdctl 3.7, and Debian's etcdctl 3.4, each with a reason.
 * The rest of the output is still compared.
 */
export interface Difference {
  /** Matched against the first line of a transcript block. */
  command: RegExp;
  why: string;
  /** Extracts the part of the block that must match. */
  equal: (block: string) => string;
}

/** Strips etcdctl's client log lines and rosterctl's hints and author fields from a block. */
export function stripToolSpecificLines(block: string): string {
  return block
    .split('\n')
    .filter((line) => !line.startsWith('{"level":') && !/^hint: |^"Mod(?:Time|Author|AuthorKind|Reason)" : /.test(line))
    .join('\n');
}

const extractExitLine = (block: string) => block.split('\n').at(-1)!;
const exitCodeOnly = { equal: extractExitLine };

export const differences: readonly Difference[] = [
  {
    command: /txn -w json$/,
    why: '3.7 names the members of a oneof as the proto does',
    equal: (block) =>
      block.replaceAll('ResponsePut', 'response_put').replaceAll('ResponseDeleteRange', 'response_delete_range'),
  },
  { command: /endpoint status$/, why: '3.7 has six more columns', ...exitCodeOnly },
  { command: /endpoint status -w table$/, why: '3.7 has six more columns', ...exitCodeOnly },
  {
    command: /endpoint status -w fields$/,
    why: '3.7 has five more lines',
    equal: (block) => block.replace(/^"(?:StorageVersion|DBSizeInUse|DBSizeQuota|Downgrade\w+)" : .*\n/gm, ''),
  },
  {
    command: /endpoint hashkv$/,
    why: '3.7 prints the revision of the hash; rosterctl omits the prefix of the Go library from errors',
    equal: (block) => block.replace(/(<endpoint>, \d+), 0/, '$1').replaceAll('rpc error: code = Unknown desc = ', ''),
  },
  {
    command: /defrag$/,
    why: '3.7 prints the duration; rosterctl omits the prefix of the Go library from errors',
    equal: (block) =>
      block
        .replace(/\. took [^ \n]+?s(?:\.(?= \())?$|\. took \S+?s\.(?= )/gm, '')
        .replace('rpc error: code = Unknown desc = ', ''),
  },
  { command: /(?:put|get) a b c$/, why: 'rosterctl rejects an extra argument, which etcdctl ignores', equal: () => '' },
  {
    command: /txn$/,
    why: '3.7 gives the reason for an invalid number',
    equal: (block) => block.replace(/ \(strconv\.\w+: .*\)$/m, ''),
  },
];
