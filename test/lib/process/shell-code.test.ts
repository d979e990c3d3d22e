import { expect, it } from 'vitest';
import { extractCode } from '../../../lib/process/shell-code.ts';
import { managesSignal } from '../../../lib/process/traps.ts';

it.for([
  ['double quotes', 'a="x&y" b &', 'a=_ b &'],
  ['single quotes', "a 'x&\\' &", 'a _ &'],
  ['escaped quotes', `a "x\\"&" $'y\\'&' &`, 'a _ _ &'],
  ['an escaped character', "a x\\&y it\\'s &", 'a x_y it_s &'],
  ['a continued line', 'trap a \\\nHUP', 'trap a HUP'],
  ['a comment with a quote', "# it's &\na;# &\nb &", '\na;\nb &'],
  ['a number sign that starts no comment', 'a $# x#y " #" &', 'a $# x#y _ &'],
  ['a string over several lines', 'a "x\n&\n" &', 'a _ &'],
  ['quotes in a command substitution', 'a "x&$(b "y&z" ")" $(c))" &', 'a _$(b _ _ $(c)) &'],
  ['quotes in backticks', 'a "`b "y&z"`" &', 'a _`b _` &'],
  ['a here-document', "a <<END &\nit's &\nEND\nb &", 'a _ &\nb &'],
  ['indented and quoted here-documents', 'a <<-\'A\' << "B"\n\t&\n\tA\n&\nB\nb &', 'a _ _\nb &'],
  ['a here-string and a shift', 'a <<< x $((1 << n))\nb &', 'a <<< x $((1 << n))\nb &'],
  [
    'arithmetic',
    'x=$((5 & (1 & y))); (( 5 & 1 )); a $[b[0] & 1] &',
    'x=$((5 _ (1 _ y))); (( 5 _ 1 )); a $[b[0] _ 1] &',
  ],
  ['quoted arithmetic', 'a "$((5 & 1))" &', 'a _$((5 _ 1)) &'],
  ['an arithmetic loop', 'for ((; i & 1; )); do a & done', 'for ((; i _ 1; )); do a & done'],
  ['nested subshells', '((a &); b &); $((c &) )', '((a &); b &); $((c &) )'],
  ['case terminators', 'case x in a) b ;& c) d &;;& esac', 'case x in a) b ;; c) d &;; esac'],
  ['a job after an escaped semicolon', 'a \\;&', 'a _&'],
  ['parameter expansions', `a \${b//&/\${c:-(&"}" #}} &`, `a \${b//_/\${c:-(__ #}} &`],
  ['a subscript', 'a[i&1]=x; b[c & d]', 'a[i_1]=x; b[c & d]'],
  ['an unterminated string', 'a & "b &', 'a & _'],
  ['signal names', `names="HUP SIGINT"; kill -s 'USR1'; a "HUP it"`, 'names=HUP SIGINT; kill -s USR1; a _'],
  ["a trap's action", `trap 'a "x&y"; b' HUP; c 'd'`, "trap 'a _; b' HUP; c _"],
  ['an action in double quotes', 'trap -- "a \\"x&y\\" \\$!" HUP', "trap -- 'a _ $!' HUP"],
  ['the arguments of eval', 'eval a "\'x&y\'" "&"; b "&"', "eval a '_' '&'; b _"],
] as const)('handles %s', ([, script, code]) => {
  expect(extractCode(script)).toBe(code);
});

it.for(['"$(', '(', '${', '$['])('survives deep nesting of %s', (opener) => {
  expect(() => extractCode(opener.repeat(80_000))).not.toThrow();
});

it.for([
  [`trap 'echo "$(date) reloading"' HUP; a & wait`, true],
  ["trap 'log reloading' HUP; a & wait", true],
  ["trap 'echo reloading >&2' HUP; a & wait", false],
  ['trap : HUP; a & wait; kill -HUP $!', true],
  ["trap 'log reloading' HUP; setup & wait; a", true],
  ["trap 'log reloading' HUP; a", false],
  ['. ./traps.sh; a', true],
] as const)('as the manual says, %s is the only recipient: %s', ([script, expected]) => {
  expect(managesSignal(extractCode(script), 'SIGHUP')).toBe(expected);
});
