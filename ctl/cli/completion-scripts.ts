/**
 * Generates completion scripts for bash, zsh and fish. The scripts embed all commands and flags, so they work without a
 * server.
 */

export const SHELLS = ['bash', 'zsh', 'fish'] as const;
export type Shell = (typeof SHELLS)[number];

/** A command path and the subcommands and flags that may follow it. */
export interface CompletionNode {
  /** The space-separated command path, or an empty string for the root. */
  path: string;
  words: { word: string; text: string }[];
  flags: { word: string; text: string }[];
}

/** The first node's flags are global and are offered after every command. */
export function renderCompletionScript(shell: Shell, program: string, nodes: readonly CompletionNode[]): string {
  if (shell === 'fish') return renderFish(program, nodes);
  return shell === 'bash' ? renderBash(program, nodes) : renderZsh(program, nodes);
}

const joinCandidates = (node: CompletionNode) => [...node.words, ...node.flags].map(({ word }) => word).join(' ');

function renderCases(nodes: readonly CompletionNode[], variable: string): string {
  return nodes.map((node) => `    '${node.path}') ${variable}='${joinCandidates(node)}' ;;`).join('\n');
}

/** Renders shell code that collects the commands preceding the current word into `path`. */
const renderPathLoop = (first: string, last: string, array: string, path: string) => `  local ${path}='' next word
  local i
  for ((i = ${first}; i < ${last}; i++)); do
    word=\${${array}[i]}
    [[ $word == -* ]] && continue
    next="\${${path}:+$${path} }$word"
    [[ " $known " == *" '$next' "* ]] && ${path}=$next
  done`;

const joinKnownPaths = (nodes: readonly CompletionNode[]) => nodes.map(({ path }) => `'${path}'`).join(' ');

function renderBash(program: string, nodes: readonly CompletionNode[]): string {
  return `# bash completion for ${program}
_${program}() {
  local known="${joinKnownPaths(nodes)}"
${renderPathLoop('1', 'COMP_CWORD', 'COMP_WORDS', 'path')}
  local words=''
  case $path in
${renderCases(nodes, 'words')}
  esac
  [[ $path != '' ]] && words="$words $_${program}_globals"
  COMPREPLY=($(compgen -W "$words" -- "\${COMP_WORDS[COMP_CWORD]}"))
}
_${program}_globals='${joinGlobalFlags(nodes)}'
complete -o default -F _${program} ${program}
`;
}

/** Uses different variable names than the bash script, because zsh reserves `path` and `words`. */
function renderZsh(program: string, nodes: readonly CompletionNode[]): string {
  return `#compdef ${program}
# zsh completion for ${program}
_${program}() {
  local known="${joinKnownPaths(nodes)}"
${renderPathLoop('2', 'CURRENT', 'words', 'command_path')}
  local -a offered
  local names=''
  case $command_path in
${renderCases(nodes, 'names')}
  esac
  offered=(\${=names})
  [[ $command_path != '' ]] && offered+=(${joinGlobalFlags(nodes)})
  compadd -a offered || _files
}
compdef _${program} ${program}
# When zsh loads this file by itself, the first completion happens here.
[[ $funcstack[1] == _${program} ]] && _${program} || true
`;
}

function joinGlobalFlags(nodes: readonly CompletionNode[]): string {
  return (nodes[0]?.flags ?? []).map(({ word }) => word).join(' ');
}

function renderFish(program: string, nodes: readonly CompletionNode[]): string {
  const lines = [`# fish completion for ${program}`, `complete -c ${program} -f`];
  for (const node of nodes) {
    const [command, subcommand] = node.path.split(' ');
    const when = node.path === '' ? '__fish_use_subcommand' : `__fish_seen_subcommand_from ${subcommand ?? command}`;
    const and = subcommand === undefined ? '' : `; and __fish_seen_subcommand_from ${command}`;
    for (const { word, text } of node.words)
      lines.push(`complete -c ${program} -n '${when}${and}' -a ${word} -d ${quoteForFish(text)}`);
    for (const { word, text } of node.flags) {
      const condition = node.path === '' ? '' : ` -n '${when}${and}'`;
      lines.push(`complete -c ${program}${condition} -l ${word.slice(2)} -d ${quoteForFish(text)}`);
    }
  }
  return `${lines.join('\n')}\n`;
}

const quoteForFish = (text: string) => `'${text.replaceAll('\\', '\\\\').replaceAll("'", "\\'")}'`;
