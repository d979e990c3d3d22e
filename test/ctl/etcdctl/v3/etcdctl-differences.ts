/**
 * Known differences between the output of rosterctl, which follows etcdctl 3.7, and of etcdctl 3.4 in Debian, with
 * their reasons. The remaining output is still compared.
 */
export interface Difference {
  /** Matches the first line of a block of the transcript. */
  command: RegExp;
  why: string;
  /** The part of the block that must be equal. */
  equal: (block: string) => string;
}

/** A block without the log lines of etcdctl's client, the hints of rosterctl, and its fields about authors. */
export function told(block: string): string {
  return block
    .split('\n')
    .filter((line) => !line.startsWith('{"level":') && !/^hint: |^"Mod(?:Time|Author|AuthorKind|Reason)" : /.test(line))
    .join('\n');
}

const code = (block: string) => block.split('\n').at(-1)!;
const codeOnly = { equal: code };

export const differences: readonly Difference[] = [
  {
    command: /txn -w json$/,
    why: '3.7 names the members of a oneof as the proto does',
    equal: (block) =>
      block.replaceAll('ResponsePut', 'response_put').replaceAll('ResponseDeleteRange', 'response_delete_range'),
  },
  { command: /endpoint status$/, why: '3.7 has six more columns', ...codeOnly },
  { command: /endpoint status -w table$/, why: '3.7 has six more columns', ...codeOnly },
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
