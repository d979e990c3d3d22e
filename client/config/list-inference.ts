/**
 * Infers which directories of numbered keys a schema expects as lists. A Standard Schema can only be run, not
 * inspected, so the first run passes every directory as an object, and anything accepted then is final. Where the
 * schema rejects a directory, later runs try it as a list. A union reports its own path instead of the failing
 * member's, so later runs also try the subdirectories.
 */
import {
  type Directory,
  findNode,
  isDirectory,
  isListIndex,
  toListItems,
  toPlainObject,
} from '../../model/config/tree.ts';
import { append } from '../../model/grouping.ts';
import { readIssuePath, type SchemaIssue, type SchemaResult, type StandardSchema } from './standard-schema.ts';

type Tree = Directory<string>;
/** The directories to pass as lists. */
type Guess = readonly Tree[];

interface Search {
  current: Guess;
  readonly remaining: Guess[];
}

/** If a rejected directory has more candidate groups than this, only the likely combinations are tried. */
const EXHAUSTIVE_GROUPS_MAX = 6;

export async function validateTree<T>(schema: StandardSchema<T>, tree: Tree): Promise<SchemaResult<T>> {
  const searches = new Map<Tree, Search>();
  // Terminates because each directory gets at most one search, and each run consumes a guess.
  for (;;) {
    const lists = new Set([...searches.values()].flatMap(({ current }) => current));
    const result = await schema['~standard'].validate(toPlainObject(tree, lists));
    if (result.issues === undefined) return result;
    const rejected = new Set<Tree>();
    for (const issue of result.issues) {
      const directory = findNode(tree, readIssuePath(issue));
      if (!isDirectory(directory) || rejected.has(directory)) continue;
      rejected.add(directory);
      const remaining = searches.has(directory) ? [] : planGuesses(directory, issue, lists);
      if (remaining.length > 0) searches.set(directory, { current: [], remaining });
    }
    if (!advanceSearches(searches, rejected))
      return { issues: Array.from(result.issues, (issue) => explainGap(issue, tree)) };
  }
}

/** Replaces each guess that the schema has rejected. Returns false if nothing is left to try. */
function advanceSearches(searches: ReadonlyMap<Tree, Search>, rejected: ReadonlySet<Tree>): boolean {
  let hasAdvanced = false;
  for (const [directory, search] of searches) {
    const isRejected = rejected.has(directory) || search.current.some((list) => rejected.has(list));
    const next = isRejected ? search.remaining.shift() : undefined;
    if (next === undefined) continue;
    search.current = next;
    hasAdvanced = true;
  }
  return hasAdvanced;
}

/** Orders each guess before its supersets, so that no directory becomes a list unnecessarily. */
function planGuesses(directory: Tree, issue: SchemaIssue, lists: ReadonlySet<Tree>): Guess[] {
  const groups = groupCandidates(directory, lists);
  if (groups.length === 0) return [];
  const guesses =
    groups.length <= EXHAUSTIVE_GROUPS_MAX
      ? Array.from({ length: 2 ** groups.length - 1 }, (_, i) => groups.filter((_, bit) => (i + 1) & (1 << bit)).flat())
      : [...groups, ...groups.map((omitted) => groups.filter((group) => group !== omitted).flat()), groups.flat()];
  // If every guess fails, the last run determines the error message, so end with the shape that the schema expects.
  return [...guesses, expectsList(issue) ? [directory] : []];
}

/**
 * Groups the directories that could be lists, outermost first. For example, `pools/0/hosts` and `pools/1/hosts` form
 * one group.
 */
function groupCandidates(root: Tree, lists: ReadonlySet<Tree>): Tree[][] {
  const groups = new Map<string, Tree[]>();
  const visit = (directory: Tree, pattern: string): void => {
    if (!lists.has(directory) && toListItems(directory) !== undefined) append(groups, pattern, directory);
    for (const [name, child] of directory) {
      if (isDirectory(child)) visit(child, `${pattern}/${isListIndex(name) ? '' : name}`);
    }
  };
  visit(root, '');
  return [...groups.values()];
}

/**
 * Issue messages are not standardized, so this heuristic only improves error messages and never determines validity.
 */
const expectsList = ({ message }: SchemaIssue): boolean => /\b(?:array|list|tuple)\b/i.test(message);

function explainGap(issue: SchemaIssue, tree: Tree): SchemaIssue {
  const node = findNode(tree, readIssuePath(issue));
  if (!expectsList(issue) || !isDirectory(node) || node.size === 0 || toListItems(node) !== undefined) return issue;
  return { path: issue.path, message: `${issue.message} (list items must be numbered from 0 with no gaps)` };
}
