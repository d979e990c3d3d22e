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

/** A section's lines are parsed only on demand, because a change leaves most of them as they were. */
export interface HaproxySection {
  /** Empty for the text before the first section. */
  readonly kind: string;
  readonly name: string;
  readonly text: string;
  /** What a section with servers inherits. */
  readonly defaults?: Readonly<Settings>;
}

interface ParsedSection {
  /** All lines except those of the backend's servers. */
  readonly structure: readonly string[];
  readonly backend?: HaproxyBackend;
}

/** The settings that a section inherits from `defaults`. */
interface Settings {
  /** The name of the `defaults` section. */
  origin: string;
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

const BUILT_IN_SETTINGS: Readonly<Settings> = {
  origin: '',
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

const SECTION_START = new RegExp(
  String.raw`\n(?=[ \t\r]*(?:${[...PROXY_SECTIONS, ...OTHER_SECTIONS].join('|')})(?![^ \t\r\n#]))`,
);
/** A conditional (`.if`), or a quoted or variable keyword, could hide a section header. */
const OPAQUE_KEYWORD = /\n[ \t\r]*(?!\w[\w.-]*(?![^ \t\r\n#]))[^ \t\r\n#]/;
const TLS_DEFAULT = /\n[ \t\r]*(?:ssl-default-server-|ca-base|crt-base)/;

/** Returns undefined if even the section boundaries cannot be determined reliably. */
export function splitSections(config: string): HaproxySection[] | undefined {
  if (OPAQUE_KEYWORD.test(`\n${config}`) || readsLoadTimeValues(config)) return undefined;
  const [start = '', ...texts] = `\n${config}`.split(SECTION_START);
  const sections: HaproxySection[] = [{ kind: '', name: '', text: start }];
  const backendNames = new Set<string>();
  const namedDefaults = new Map<string, Readonly<Settings>>();
  // A file that starts with a backend is one of several, and inherits its defaults from another file.
  let lastDefaults = texts[0]?.trimStart().startsWith('global') ? BUILT_IN_SETTINGS : UNKNOWN_SETTINGS;
  for (const text of texts) {
    const header = parseLine(text.split('\n', 1)[0]!)!;
    const { kind, name, from } = parseHeader(header);
    if (!PROXY_SECTIONS.has(kind)) {
      // Global TLS settings do not apply to servers declared above them, but do apply to every server added at runtime.
      if (backendNames.size + namedDefaults.size > 0 && TLS_DEFAULT.test(text)) return undefined;
      sections.push({ kind, name, text });
      continue;
    }
    if (!arePlainWords(header.words)) return undefined;
    const implicit = kind === 'defaults' ? BUILT_IN_SETTINGS : lastDefaults;
    const defaults = from === undefined ? implicit : (namedDefaults.get(from) ?? UNKNOWN_SETTINGS);
    if (kind === 'defaults') {
      const settings = { ...defaults, origin: name };
      for (const { words } of splitLines(text).slice(1)) applyDirective(settings, words);
      lastDefaults = settings;
      namedDefaults.set(name, namedDefaults.has(name) ? UNKNOWN_SETTINGS : settings);
      sections.push({ kind, name, text });
    } else if (backendNames.has(name)) return undefined;
    else {
      backendNames.add(name);
      sections.push({ kind, name, text, defaults });
    }
  }
  return sections;
}

export function parseSection({ name, text, defaults }: HaproxySection): ParsedSection {
  const lines = splitLines(text);
  const parsed = new Set<Line>();
  const backend = defaults && parseBackend(name, lines.slice(1), { ...defaults }, parsed);
  return { structure: lines.flatMap((line) => (parsed.has(line) ? [] : line.text)), ...(backend && { backend }) };
}

/** The first test is much faster, but also matches comments. */
const readsLoadTimeValues = (config: string): boolean =>
  LOAD_TIME_FETCHES.test(config) && splitLines(config).some(({ text }) => LOAD_TIME_FETCHES.test(text));

const splitLines = (text: string): Line[] => text.split('\n').flatMap((raw) => parseLine(raw) ?? []);

function parseLine(raw: string): Line | undefined {
  // After a quote or backslash, `#` may not start a comment.
  const code = /^([^"'\\#]*)#/.exec(raw)?.[1] ?? raw;
  const words = code.match(/[^ \t\r]+/g);
  return words === null ? undefined : { text: code.trim(), words };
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
