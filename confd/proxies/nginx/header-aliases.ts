/**
 * Removes the aliases of the headers that the user's directives set. A block with its own `proxy_set_header` inherits none,
 * so each block has to remove its own.
 */
import { hasKnownAliases, listAliases } from '../common/header-aliases.ts';
import { attempt, listStatements, type NginxStatement } from './included-files.ts';
import { type Directive, parseDirectives } from './syntax.ts';

const SETTERS = ['proxy_set_header', 'grpc_set_header'];
/** Directives of modules that can change any header. */
const SCRIPTED = /_input_headers$|_by_lua|^js_|^perl/;

/** nginx drops names with dots by itself. */
export const listNginxAliases = (names: readonly string[]): string[] => listAliases(names, ['-', '_']);

/** This includes an explicit choice to drop underscores. */
const changesHeaders = ({ name, values, children }: NginxStatement): boolean =>
  SETTERS.includes(name) ||
  SCRIPTED.test(name) ||
  (name === 'underscores_in_headers' && values[0] === 'off') ||
  children.some(changesHeaders);

/**
 * Whether {@link removeAliases} reaches every header that is set. It cannot edit the blocks in the files that `texts` include, or
 * the hand-written sites of `mainFile`. Those count too, because a client can name one server in the handshake and another in `Host`.
 */
export function canRemoveAliases(texts: Iterable<string>, mainFile: string): boolean {
  const isCovered = (text: string, directive: Directive): boolean => {
    if (SCRIPTED.test(directive.words[0] ?? '')) return false;
    if (directive.children !== undefined) return directive.children.every((child) => isCovered(text, child));
    return listStatements(text, [directive]).every((each) =>
      SETTERS.includes(each.name) ? hasKnownAliases(each.values[0] ?? '') : !changesHeaders(each),
    );
  };
  const isFileCovered = (text: string): boolean => parseDirectives(text).every((each) => isCovered(text, each));
  return attempt(() => [...texts].every(isFileCovered) && !listStatements(mainFile).some(changesHeaders), false);
}

/** Keeps the line numbers. */
export function removeAliases(text: string): string {
  const formatRemovals = (directives: readonly Directive[]): string => {
    const statements = listStatements(text, [...directives]);
    const removals = SETTERS.flatMap((setter) => {
      const headers = statements.flatMap(({ name, values: [header = ''] }) =>
        name === setter ? header.toLowerCase() : [],
      );
      return listNginxAliases(headers).flatMap((alias) => (headers.includes(alias) ? [] : `${setter} ${alias} ""; `));
    });
    return removals.join('');
  };
  // From the end, so that the offsets stay valid.
  const editBlocks = (before: string, directives: readonly Directive[]): string =>
    directives.reduceRight((edited, { children, end }) => {
      if (children === undefined) return edited;
      return editBlocks(edited.slice(0, end - 1) + formatRemovals(children) + edited.slice(end - 1), children);
    }, before);
  return attempt(() => {
    const directives = parseDirectives(text);
    const removals = formatRemovals(directives);
    return editBlocks(text, directives) + (removals && `\n${removals.trim()}`);
  }, text);
}
