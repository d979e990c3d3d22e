/**
 * Splits an HAProxy configuration into fully understood servers and everything else. The parser never guesses: it
 * accepts a server only if it recognizes every directive in the server's backend, its defaults and its own line.
 */
import {
  LOAD_TIME_FETCHES,
  NEUTRAL_DIRECTIVES,
  NEUTRAL_OPTIONS,
  OTHER_SECTIONS,
  UNORDERED_ALGORITHMS,
} from './directives.ts';
import { type HaproxyServer, parseServer } from './server.ts';

export interface HaproxyBackend {
  readonly name: string;
  readonly servers: ReadonlyMap<string, HaproxyServer>;
  /** The potential backup servers, in order. Only set if traffic goes to just the first healthy backup. */
  readonly rankedBackups: readonly string[];
  readonly isHttp: boolean;
  readonly algorithm: string | undefined;
}

interface Configuration {
  /** All lines except the server lines parsed into `backends`. */
  readonly structure: string;
  readonly backends: ReadonlyMap<string, HaproxyBackend>;
}

/** The settings that a section inherits from `defaults`. */
interface Settings {
  isSupported: boolean;
  isHttp: boolean;
  algorithm?: string;
  usesAllBackups: boolean;
  defaultServer: readonly string[];
}

interface Line {
  readonly text: string;
  readonly words: readonly string[];
}

interface Section {
  readonly header: Line;
  readonly lines: Line[];
}

const BUILT_IN_SETTINGS: Readonly<Settings> = {
  isSupported: true,
  isHttp: false,
  usesAllBackups: false,
  defaultServer: [],
};
const UNKNOWN_SETTINGS: Readonly<Settings> = { ...BUILT_IN_SETTINGS, isSupported: false };
const PROXY_SECTIONS = new Set(['defaults', 'backend', 'listen']);
/**
 * Matches a word that means the same in the file and on the socket: no quotes, escapes, variables or command
 * separators.
 */
const PLAIN_WORD = /^[\w.:,+=/@*!()[\]-]+$/;

/** Returns undefined if even the section boundaries cannot be determined reliably. */
export function parseConfiguration(text: string): Configuration | undefined {
  const lines = splitLines(text);
  const sections = splitSections(lines);
  if (sections === undefined || hasLateTlsDefaults(lines)) return undefined;
  if (lines.some((line) => LOAD_TIME_FETCHES.test(line.text))) return undefined;
  const backends = new Map<string, HaproxyBackend>();
  const parsed = new Set<Line>();
  const namedDefaults = new Map<string, Readonly<Settings>>();
  // A file that starts with a backend is one of several, and inherits its defaults from another file.
  let lastDefaults = sections[0]?.header.words[0] === 'global' ? BUILT_IN_SETTINGS : UNKNOWN_SETTINGS;
  for (const { header, lines: body } of sections) {
    const { kind, name, from } = parseHeader(header);
    if (!PROXY_SECTIONS.has(kind)) continue;
    const implicit = kind === 'defaults' ? BUILT_IN_SETTINGS : lastDefaults;
    const settings = { ...(from === undefined ? implicit : (namedDefaults.get(from) ?? UNKNOWN_SETTINGS)) };
    if (kind === 'defaults') {
      for (const { words } of body) applyDirective(settings, words);
      lastDefaults = settings;
      namedDefaults.set(name, namedDefaults.has(name) ? UNKNOWN_SETTINGS : settings);
    } else if (backends.has(name)) return undefined;
    else backends.set(name, parseBackend(name, body, settings, parsed));
  }
  const structure = lines.flatMap((line) => (parsed.has(line) ? [] : [line.text])).join('\n');
  return { structure, backends };
}

/**
 * Whether the first difference is between two lines that declare no server. This is a shortcut, because parsing
 * thousands of backends would delay the reload.
 */
export function differsInSetting(before: string, after: string): boolean {
  let at = 0;
  while (at < before.length && before[at] === after[at]) at++;
  const start = before.slice(0, at).lastIndexOf('\n') + 1;
  const [old, desired] = [before, after].map((text) => splitLines(text.slice(start).split('\n', 1)[0]!)[0]);
  const isSetting = (line: Line | undefined): boolean => line !== undefined && line.words[0] !== 'server';
  return isSetting(old) && isSetting(desired) && old?.text !== desired?.text;
}

function splitLines(text: string): Line[] {
  return text.split('\n').flatMap((raw) => {
    // After a quote or backslash, `#` may not start a comment.
    const code = /^([^"'\\#]*)#/.exec(raw)?.[1] ?? raw;
    const words = code.match(/[^ \t\r]+/g);
    return words === null ? [] : [{ text: code.trim(), words }];
  });
}

function splitSections(lines: readonly Line[]): Section[] | undefined {
  const sections: Section[] = [];
  for (const line of lines) {
    const keyword = line.words[0]!;
    // A conditional (`.if`), or a quoted or variable keyword, could hide a section header.
    if (!/^\w[\w.-]*$/.test(keyword)) return undefined;
    if (PROXY_SECTIONS.has(keyword) && !arePlainWords(line.words)) return undefined;
    if (PROXY_SECTIONS.has(keyword) || OTHER_SECTIONS.has(keyword)) sections.push({ header: line, lines: [] });
    else sections.at(-1)?.lines.push(line);
  }
  return sections;
}

/** Global TLS settings do not apply to servers declared above them, but do apply to every server added at runtime. */
function hasLateTlsDefaults(lines: readonly Line[]): boolean {
  const firstProxy = lines.findIndex(({ words }) => PROXY_SECTIONS.has(words[0]!));
  return lines.slice(firstProxy).some(({ text }) => /^(?:ssl-default-server-|ca-base|crt-base)/.test(text));
}

/** `KIND [NAME] [from DEFAULTS]` */
function parseHeader({ words }: Line): { kind: string; name: string; from: string | undefined } {
  const hasFrom = words.length > 2 && words.at(-2) === 'from';
  const [kind, name = ''] = hasFrom ? words.slice(0, -2) : words;
  return { kind: kind!, name, from: hasFrom ? words.at(-1) : undefined };
}

/** Adds the lines of the returned servers to `parsed`. */
function parseBackend(backend: string, lines: readonly Line[], settings: Settings, parsed: Set<Line>): HaproxyBackend {
  const declared = new Map<string, { line: Line; server: HaproxyServer | undefined }>();
  for (const line of lines) {
    const [keyword, name = '', address = '', ...options] = line.words;
    if (keyword !== 'server') applyDirective(settings, line.words);
    else if (declared.has(name) || !PLAIN_WORD.test(name)) settings.isSupported = false;
    else {
      // `default-server` applies only to the servers after it.
      const words = [...settings.defaultServer, ...options];
      declared.set(name, { line, server: arePlainWords(words) ? parseServer(address, words) : undefined });
    }
  }
  const servers = new Map<string, HaproxyServer>();
  const rankedBackups: string[] = [];
  const { isSupported: isUnderstood, isHttp, algorithm } = settings;
  const isSupported = isUnderstood && (algorithm === undefined || UNORDERED_ALGORITHMS.has(algorithm));
  for (const [name, { line, server }] of isSupported ? declared : []) {
    if (!settings.usesAllBackups && (server?.options.has('backup') ?? true)) rankedBackups.push(name);
    if (server === undefined) continue;
    servers.set(name, server);
    parsed.add(line);
  }
  return { name: backend, servers, rankedBackups, isHttp, algorithm };
}

function applyDirective(settings: Settings, words: readonly string[]): void {
  const isNegated = words[0] === 'no';
  const [keyword = '', ...args] = isNegated ? words.slice(1) : words;
  const [first = ''] = args;
  if (keyword === 'default-server') settings.defaultServer = [...settings.defaultServer, ...args];
  else if (keyword === 'mode' && (first === 'http' || first === 'tcp')) settings.isHttp = first === 'http';
  else if (keyword === 'option' && first === 'allbackups') settings.usesAllBackups = !isNegated;
  else if (keyword === 'option') settings.isSupported &&= NEUTRAL_OPTIONS.has(first);
  else if (keyword === 'balance') settings.algorithm = first.replace(/\(\d+\)$/, '');
  else settings.isSupported &&= NEUTRAL_DIRECTIVES.has(keyword);
}

function arePlainWords(words: readonly string[]): boolean {
  return words.every((word) => PLAIN_WORD.test(word));
}
