/** Parses one document of a Spring configuration file into its settings and the profiles that activate it. */
import { type DocumentEntry, listEntries } from '../../../model/config/document.ts';
import { formatKey, formatPropertyName } from '../../../model/config/key-path.ts';
import { checkEntries, parseDocuments, throwAtLine, type WarningCallback } from './documents.ts';

/** Settings indexed by key. A list counts as a single setting because Spring never merges lists. */
export type SpringSettings = ReadonlyMap<string, readonly DocumentEntry[]>;

export interface SpringDocument {
  readonly line: number;
  /** The document is active if any of these profiles is. An empty list means that it is always active. */
  readonly profiles: readonly string[];
  readonly settings: SpringSettings;
}

/** Also matches `spring.profiles`, the syntax used before Spring Boot 2.4. */
const ON_PROFILE_PATTERN = /^spring\.(?:config\.activate\.on[-_]?profile|profiles)(?:\[\d+\])?$/i;
const ON_CLOUD_PLATFORM_PATTERN = /^spring\.config\.activate\.on[-_]?cloud[-_]?platform$/i;
const IMPORT_DIRECTIVE = /^spring\.(?:config\.import|profiles\.(?:include|group))\b/;
const PROFILE_NAME = /^[\p{L}\p{N}_.+@-]+$/u;

export const isActivation = ({ steps }: DocumentEntry): boolean => ON_PROFILE_PATTERN.test(formatPropertyName(steps));

export function parseSpringDocuments(path: string, bytes: Uint8Array, warn: WarningCallback): SpringDocument[] {
  return parseDocuments(path, bytes, true).map(({ root, line }) => {
    if (Array.isArray(root)) throwAtLine(path, line, 'expected a map, not a list');
    const entries = checkEntries(listEntries(root, 'paths'), path, line);
    const names = entries.map(({ steps }) => formatPropertyName(steps));
    if (names.some((name) => ON_CLOUD_PLATFORM_PATTERN.test(name)))
      throwAtLine(path, line, 'on-cloud-platform is not supported; use a profile');
    for (const name of new Set(names.flatMap((each) => IMPORT_DIRECTIVE.exec(each) ?? []))) {
      warn(
        `${path}, line ${line}: ${name} is passed to the application, and does not make Roster serve additional sources`,
      );
    }
    const profiles = entries
      .filter(isActivation)
      .flatMap(({ value }) => value.split(/[,|]/))
      .map((name) => name.trim())
      .filter(Boolean);
    const expression = profiles.find((name) => !PROFILE_NAME.test(name));
    if (expression !== undefined) {
      throwAtLine(
        path,
        line,
        `the profile expression ${JSON.stringify(expression)} is not supported; list the profiles to which the document applies`,
      );
    }
    return { line, profiles, settings: groupSettings(entries.filter((entry) => !isActivation(entry))) };
  });
}

function groupSettings(entries: readonly DocumentEntry[]): SpringSettings {
  const lists = new Set(entries.filter(({ marker }) => marker === 'list').map(({ steps }) => formatKey({ steps })));
  const settings = new Map<string, DocumentEntry[]>();
  for (const entry of entries) {
    const paths = entry.steps.map((_, at, steps) => formatKey({ steps: steps.slice(0, at + 1) }));
    const list = paths.find((path) => lists.has(path));
    if (list !== undefined && settings.has(list)) settings.get(list)!.push(entry);
    else settings.set(list ?? paths.at(-1)!, [entry]);
  }
  return settings;
}
