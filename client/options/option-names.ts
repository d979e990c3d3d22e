/**
 * Validates property names in option objects, because JavaScript callers have no compiler to catch typos. Every public
 * function that takes options has a validator here or next to its definition. The browser client also uses this file.
 */
import { findSimilarNames } from '../../core/util/similar-names.ts';

/** `data` marks an option that affects what is written or where, so a likely misspelling of it is an error. */
type OptionEffect = 'data' | 'call';

/** Every name in an option object. The compiler rejects an incomplete list. */
export type OptionNames<Options> = { readonly [Name in keyof Options]-?: OptionEffect };

/**
 * Names that callers may use by mistake: another library's name for an option (`then` for `do`), or an option that
 * belongs to another method.
 */
export type OptionAliases = Readonly<Record<string, readonly string[]>>;

/** Maximum number of warnings remembered for deduplication. */
const WARNINGS_MAX = 1_000;
const emittedWarnings = new Set<string>();

/**
 * Creates a validator for option objects. An unknown name that cannot affect data only triggers a one-time warning,
 * because existing applications may be passing it.
 */
export function createOptionValidator<Options extends object>(
  names: OptionNames<Options>,
  createError: (text: string) => Error,
  aliases: OptionAliases = {},
): (call: string, options: Options | undefined) => void {
  const known = Object.keys(names) as (keyof Options & string)[];
  return (call, options) => {
    if (options === undefined) return;
    if (typeof options !== 'object' || options === null) {
      throw createError(`${call}: the options must be an object, not ${String(options)}`);
    }
    for (const name of Object.keys(options)) {
      if (Object.hasOwn(names, name) || (options as Record<string, unknown>)[name] === undefined) continue;
      const intended =
        Object.keys(aliases).find((option) => aliases[option]!.includes(name)) ?? guessIntendedName(name, known);
      if (intended !== undefined && (names as Record<string, OptionEffect>)[intended] !== 'call') {
        throw createError(`${call} has no option ${JSON.stringify(name)}; use ${intended}`);
      }
      const list = known.length === 0 ? 'it accepts no options' : `valid options: ${known.join(', ')}`;
      warnOnce(`${call} ignores the unknown option ${JSON.stringify(name)}; ${intended ? `use ${intended}` : list}`);
    }
  };
}

/**
 * Guesses the intended option: `ttlSeconds` matches `ttl`, `leaseId` matches `lease`, and `revision` matches
 * `ifRevision`.
 */
function guessIntendedName<Name extends string>(name: string, known: readonly Name[]): Name | undefined {
  const [similar] = findSimilarNames(name, known);
  if (similar !== undefined) return similar as Name;
  const splitWords = (text: string) => text.split(/(?=[A-Z])|[-_]/).map((word) => word.toLowerCase());
  const given = new Set(splitWords(name));
  return known.find((option) => splitWords(option).some((word) => word.length > 2 && given.has(word)));
}

function warnOnce(text: string): void {
  if (emittedWarnings.has(text) || emittedWarnings.size >= WARNINGS_MAX) return;
  emittedWarnings.add(text);
  const { process, console } = globalThis as unknown as {
    process?: { emitWarning?(text: string, name: string): void };
    console: { warn(text: string): void };
  };
  if (process?.emitWarning === undefined) console.warn(text);
  else process.emitWarning(text, 'RosterWarning');
}
