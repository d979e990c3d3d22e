/**
 * Generates completion scripts for bash, zsh and fish. The scripts embed all commands and flags, so they work without a
 * server.
 */

export const SHELLS = ['bash', 'zsh', 'fish'] as const;
export type Shell = (typeof SHELLS)[number];

/** A command path and the subcommands and flags that may follow it. */
export interface Place {
  /** The space-separated command path, or an empty string for the root. */
  path: string;
  words: { word: string; text: string }[];
  flags: { word: string; text: string }[];
}

/** The first node's flags are global and are offered after every command. */
export function completionScript(shell: Shell, program: string, places: readonly Place[]): string {
  if (shell === 'fish') return fish(program, places);
  return shell === 'bash' ? bash(program, places) : zsh(program, places);
}

const wordsOf = (place: Place) => [...place.words, ...place.flags].map(({ word }) => word).join(' ');

function cases(places: readonly Place[], variable: string): string {
  return places.map((place) => `    '${place.path}') ${variable}='${wordsOf(place)}' ;;`).join('\n');
}

/** Renders shell code that collects the commands preceding the current word into `path`. */
const pathLoop = (first: string, last: string, array: string, path: string) => `  local ${path}='' next word
  local i
  for ((i = ${first}; i < ${last}; i++)); do
    word=\${${array}[i]}
    [[ $word == -* ]] && continue
    next="\${${path}:+$${path} }$word"
    [[ " $known " == *" '$next' "* ]] && ${path}=$next
  done`;

const knownPaths = (places: readonly Place[]) => places.map(({ path }) => `'${path}'`).join(' ');

function bash(program: string, places: readonly Place[]): string {
  return `# bash completion for ${program}
_${program}() {
  local known="${knownPaths(places)}"
${pathLoop('1', 'COMP_CWORD', 'COMP_WORDS', 'path')}
  local words=''
  case $path in
${cases(places, 'words')}
  esac
  [[ $path != '' ]] && words="$words $_${program}_globals"
  COMPREPLY=($(compgen -W "$words" -- "\${COMP_WORDS[COMP_CWORD]}"))
}
_${program}_globals='${globalWords(places)}'
complete -o default -F _${program} ${program}
`;
}

/** Uses different variable names than the bash script, because zsh reserves `path` and `words`. */
function zsh(program: string, places: readonly Place[]): string {
  return `#compdef ${program}
# zsh completion for ${program}
_${program}() {
  local known="${knownPaths(places)}"
${pathLoop('2', 'CURRENT', 'words', 'command_path')}
  local -a offered
  local names=''
  case $command_path in
${cases(places, 'names')}
  esac
  offered=(\${=names})
  [[ $command_path != '' ]] && offered+=(${globalWords(places)})
  compadd -a offered || _files
}
compdef _${program} ${program}
# When zsh loads this file by itself, the first completion happens here.
[[ $funcstack[1] == _${program} ]] && _${program} || true
`;
}

function globalWords(places: readonly Place[]): string {
  return (places[0]?.flags ?? []).map(({ word }) => word).join(' ');
}

function fish(program: string, places: readonly Place[]): string {
  const lines = [`# fish completion for ${program}`, `complete -c ${program} -f`];
  for (const place of places) {
    const [command, subcommand] = place.path.split(' ');
    const when = place.path === '' ? '__fish_use_subcommand' : `__fish_seen_subcommand_from ${subcommand ?? command}`;
    const and = subcommand === undefined ? '' : `; and __fish_seen_subcommand_from ${command}`;
    for (const { word, text } of place.words)
      lines.push(`complete -c ${program} -n '${when}${and}' -a ${word} -d ${quoted(text)}`);
    for (const { word, text } of place.flags) {
      const condition = place.path === '' ? '' : ` -n '${when}${and}'`;
      lines.push(`complete -c ${program}${condition} -l ${word.slice(2)} -d ${quoted(text)}`);
    }
  }
  return `${lines.join('\n')}\n`;
}

const quoted = (text: string) => `'${text.replaceAll('\\', '\\\\').replaceAll("'", "\\'")}'`;
