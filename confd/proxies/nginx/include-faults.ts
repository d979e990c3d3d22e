/** Finds mistakes in include files and snippets that `nginx -t` accepts, or crashes on. */
import type { OptionFiles } from '../common/setup.ts';
import { listIncludeNames } from '../common/sites.ts';
import { findBoundaryFault } from '../includes/boundary.ts';
import { ALL_HOSTS, GLOBAL, type IncludeTexts, isSnippetKey } from '../includes/include-files.ts';
import { checkNginxBoundary } from './boundary.ts';
import { listStatements, type NginxStatement, UnsupportedInclude } from './included-files.ts';

/** These would affect other hosts, or fail only once nginx reloads. */
const RESERVED_DIRECTIVES = ['listen', 'server_name'];
const ADDRESS_DIRECTIVES = ['allow', 'deny'];
/** A location's own replaces that of the server. */
const AUTH_DIRECTIVES = ['auth_basic', 'auth_basic_user_file', 'auth_request'];
/** In a route's location, nginx would ignore the first, and the second would replace Roster's access log. */
const HOST_DIRECTIVES = ['client_max_body_size', 'access_log'];

type Files = ReadonlyMap<string, readonly NginxStatement[]>;

function inspect(texts: IncludeTexts, findFault: (files: Files) => string | undefined): string | undefined {
  try {
    return (
      findBoundaryFault(texts, checkNginxBoundary) ??
      findFault(new Map([...texts].map(([name, text]) => [name, listStatements(text)])))
    );
  } catch (error) {
    if (error instanceof UnsupportedInclude) return error.message;
    throw error;
  }
}

const has = (files: Files, file: string, directive: string): boolean =>
  files.get(file)?.some(({ name }) => name === directive) ?? false;

export function findIncludeFault(texts: IncludeTexts): string | undefined {
  return inspect(texts, (files) => {
    const inherited = ADDRESS_DIRECTIVES.find((directive) => has(files, GLOBAL, directive));
    if (inherited !== undefined)
      return `move "${inherited}" to ${ALL_HOSTS}.conf, because a host's own rules would replace those in ${GLOBAL}.conf`;
    const faults = [...files].map(([name, statements]) =>
      isSnippetKey(name) ? findSnippetFault(statements) : findHostFault(files, name),
    );
    return faults.find((fault) => fault !== undefined);
  });
}

function findHostFault(files: Files, name: string): string | undefined {
  if (name === GLOBAL) return undefined;
  const reserved = RESERVED_DIRECTIVES.find((directive) => has(files, name, directive));
  if (reserved !== undefined) return `"${reserved}" is set by Roster; define your own servers in ${GLOBAL}.conf`;
  return findOverriddenDenial(
    files,
    name,
    name === ALL_HOSTS ? [] : [ALL_HOSTS, ...listIncludeNames(name).slice(0, -1)],
  );
}

function findOverriddenDenial(files: Files, name: string, earlier: readonly string[]): string | undefined {
  const allowing = has(files, name, 'deny') ? earlier.find((each) => has(files, each, 'allow')) : undefined;
  return (
    allowing &&
    `"allow" in ${allowing}.conf would override "deny" in ${name}.conf, because nginx stops at the first matching rule`
  );
}

function findSnippetFault(statements: readonly NginxStatement[]): string | undefined {
  const misplaced = statements.find(({ name }) => HOST_DIRECTIVES.includes(name));
  if (misplaced !== undefined) return `"${misplaced.name}" does not work in a snippet; move it to the host's file`;
  if (statements.some(({ name }) => name === 'limit_except'))
    return '"limit_except" would skip the rules of other files; use: if ($request_method !~ ^(GET|HEAD)$) { return 405; }';
  const isPrivate = ({ values: [first = ''], children }: NginxStatement): boolean =>
    first.startsWith('@') || (first.startsWith('=') && children.some(({ name }) => name === 'internal'));
  return statements.some((statement) => statement.name === 'location' && !isPrivate(statement))
    ? `a location would take requests away from the host's routes; use "location @NAME", or "location = PATH" with "internal"`
    : undefined;
}

/** Finds a file that would weaken another one in a route's location. */
export function findOptionFault({ texts, snippets, grpc }: OptionFiles): string | undefined {
  return inspect(texts, (files) => {
    const names = [...files.keys()];
    const faults = snippets.flatMap((snippet, at) => {
      const earlier = names.slice(0, names.indexOf(snippet));
      const isFollowed = grpc || at < snippets.length - 1;
      const fault = findSnippetFault(files.get(snippet)!);
      return [
        fault && `${snippet}.conf: ${fault}`,
        findHiddenHeader(files, snippet, snippets.slice(0, at)),
        findOverriddenDenial(files, snippet, earlier),
        findReplacedAuth(files, snippet, earlier),
        isFollowed && files.get(snippet)!.some(breaks) && `"break" in ${snippet}.conf would skip later directives`,
      ];
    });
    return [...faults, snippets.length > 0 && findOptionalRule(files)].find((fault) => typeof fault === 'string');
  });
}

const breaks = ({ name, values, children }: NginxStatement): boolean =>
  name === 'break' || (name === 'rewrite' && values[2] === 'break') || (name === 'if' && children.some(breaks));

/** Only the last `if` that matches keeps its headers. */
function findHiddenHeader(files: Files, snippet: string, earlier: readonly string[]): string | undefined {
  const listConditions = (file: string): string[][] =>
    files
      .get(file)!
      .flatMap(({ name, children }) => (name === 'if' ? [children.map((child) => child.name)] : []))
      .filter((names) => !names.includes('return'));
  const hidden = earlier.find((file) => listConditions(file).some((names) => names.includes('add_header')));
  return hidden !== undefined && listConditions(snippet).length > 0
    ? `"if" in ${snippet}.conf would hide the headers that an "if" in ${hidden}.conf adds`
    : undefined;
}

function findReplacedAuth(files: Files, snippet: string, earlier: readonly string[]): string | undefined {
  for (const directive of AUTH_DIRECTIVES.filter((each) => has(files, snippet, each))) {
    const other = earlier.find((each) => has(files, each, directive));
    if (other !== undefined)
      return `"${directive}" is in both ${other}.conf and ${snippet}.conf, and nginx applies only one`;
  }
  return undefined;
}

function findOptionalRule(files: Files): string | undefined {
  const names = [...files.keys()];
  const isLenient = ({ name, values }: NginxStatement): boolean => name === 'satisfy' && values[0] === 'any';
  const lenient = names.find((name) => files.get(name)!.some(isLenient));
  const restricts = (name: string): boolean =>
    [...ADDRESS_DIRECTIVES, ...AUTH_DIRECTIVES].some((directive) => has(files, name, directive));
  const other = names.find((name) => name !== lenient && [name, lenient ?? ''].some(isSnippetKey) && restricts(name));
  return lenient && other && `"satisfy any" in ${lenient}.conf would make the rules in ${other}.conf optional`;
}
