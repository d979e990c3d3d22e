/** Converts a Spring Cloud Config repository to the prefixes `APP/` and `APP,PROFILE/`. */
import { basename, extname } from 'node:path';
import { createCollisionResolver, toKeys } from '../../../model/config/document.ts';
import { throwAtLine, type WarningCallback } from './documents.ts';
import { parseSpringDocuments, type SpringDocument, type SpringSettings } from './spring-document.ts';

const SHARED_APP = 'application';
/** In increasing order of precedence. */
const SUFFIXES = ['.yaml', '.yml', '.properties'];
const COMMON_PROFILES = 'default dev development local test qa uat stage staging prod production docker'.split(' ');

interface SpringTarget {
  readonly app: string;
  readonly profile?: string;
}

interface SpringSource extends SpringDocument {
  readonly app: string;
  readonly isProfileFile: boolean;
}

/** `files` is keyed by path. If `profiles` is given, only those profiles are recognized in file names. */
export function importSpringRepository(
  files: ReadonlyMap<string, Uint8Array>,
  profiles: readonly string[] | undefined,
  warn: WarningCallback,
): Map<string, string> {
  const keys = new Map<string, string>();
  const sources = parseSources(files, profiles, warn);
  const separate = createCollisionResolver(sources.flatMap(({ settings }) => [...settings.values()].flat()));
  for (const [layer, settings] of buildLayers(sources)) {
    for (const [key, value] of toKeys([...settings.values()].flat().map(separate))) keys.set(`${layer}/${key}`, value);
  }
  return keys;
}

function parseSources(
  files: ReadonlyMap<string, Uint8Array>,
  explicitProfiles: readonly string[] | undefined,
  warn: WarningCallback,
): SpringSource[] {
  const rank = (path: string): number => SUFFIXES.indexOf(extname(path).toLowerCase());
  const parsedFiles = [...files]
    .sort(([a], [b]) => rank(a) - rank(b))
    .map(([path, bytes]) => ({
      path,
      stem: basename(path, extname(path)),
      documents: parseSpringDocuments(path, bytes, warn),
    }));
  const stems = new Set(parsedFiles.map(({ stem }) => stem));
  const known = explicitProfiles ?? [
    ...COMMON_PROFILES,
    ...[...stems].flatMap(splitName).flatMap(({ app, profile }) => (app === SHARED_APP ? profile : [])),
    ...parsedFiles.flatMap(({ documents }) => documents.flatMap(({ profiles }) => profiles)),
  ];
  const findProfile = (stem: string): Required<SpringTarget> | undefined =>
    splitName(stem).find(({ app, profile }) => app === SHARED_APP || known.includes(profile));
  const findTargets = (path: string, stem: string): SpringTarget[] => {
    const match = findProfile(stem);
    if (match !== undefined) {
      // The name may be ambiguous: `load-test.yml` could also be an application.
      const isGuess = explicitProfiles === undefined && match.app !== SHARED_APP && !stems.has(match.app);
      if (isGuess) warn(`${path}: imported as the profile ${match.profile} of ${match.app}; choose with --profiles`);
      return [match];
    }
    // Spring Cloud Config Server serves such a file under both names.
    const possible =
      explicitProfiles === undefined
        ? splitName(stem).filter(({ app }) => stems.has(app) && findProfile(app) === undefined)
        : [];
    for (const { app, profile } of possible) {
      warn(
        `${path}: imported as the application ${stem} and as the profile ${profile} of ${app}; choose with --profiles`,
      );
    }
    return [{ app: stem }, ...possible];
  };
  return parsedFiles.flatMap(({ path, stem, documents }) =>
    findTargets(path, stem).flatMap(({ app, profile }, at) =>
      documents.flatMap((document): SpringSource | [] => {
        if (profile === undefined) return { ...document, app, isProfileFile: false };
        if (document.profiles.length === 0 || document.profiles.includes(profile)) {
          return { ...document, app, profiles: [profile], isProfileFile: true };
        }
        return at > 0
          ? []
          : throwAtLine(
              path,
              document.line,
              `a document that requires both ${profile} and another profile is not supported`,
            );
      }),
    ),
  );
}

/** Returns every possible split of a file name into `APP-PROFILE`. */
function splitName(stem: string): Required<SpringTarget>[] {
  return Array.from(stem.matchAll(/(?<=.)-(?=.)/g), ({ index }) => ({
    app: stem.slice(0, index),
    profile: stem.slice(index + 1),
  }));
}

/**
 * Roster ranks every profile above every base prefix, whereas Spring ranks a file's documents together. Where the two
 * orders disagree, the value that wins in Spring is repeated under the profile's prefix.
 */
function buildLayers(sources: readonly SpringSource[]): Map<string, SpringSettings> {
  const rank = ({ app, isProfileFile }: SpringSource): number => 2 * Number(isProfileFile) + Number(app !== SHARED_APP);
  const ranked = sources.toSorted((a, b) => rank(a) - rank(b));
  const select = (test: (source: SpringSource) => boolean): SpringSettings =>
    mergeSettings(ranked.filter(test).map(({ settings }) => settings));
  const layers = new Map<string, SpringSettings>();
  for (const app of new Set([SHARED_APP, ...sources.map((source) => source.app)])) {
    const applies = (source: SpringSource): boolean => source.app === app || source.app === SHARED_APP;
    layers.set(
      app,
      select((source) => source.app === app && source.profiles.length === 0),
    );
    for (const profile of new Set(sources.filter(applies).flatMap(({ profiles }) => profiles))) {
      const expected = select(
        (source) => applies(source) && (source.profiles.length === 0 || source.profiles.includes(profile)),
      );
      const inherited = mergeSettings(
        [SHARED_APP, app, `${SHARED_APP},${profile}`].flatMap((name) => layers.get(name) ?? []),
      );
      layers.set(
        `${app},${profile}`,
        new Map([...expected].filter(([key, entries]) => inherited.get(key) !== entries)),
      );
    }
  }
  return layers;
}

const mergeSettings = (all: readonly SpringSettings[]): SpringSettings =>
  new Map(all.flatMap((settings) => [...settings]));
