/**
 * Checks the names in option objects, because callers in JavaScript have no compiler that would tell them. Every public
 * function with options has a check here or beside it. The browser's client uses this file as well.
 */
import { similarNames } from '../../core/util/similar-names.ts';

/** `data`: the option decides what is written or where, so a name that was probably meant to be this one is an error. */
type Effect = 'data' | 'call';

/** All names of an option object: the compiler refuses a list that lacks one. */
export type OptionNames<Options> = { readonly [Name in keyof Options]-?: Effect };

/** Names that others use for an option, such as `then` for `do`, or for what another method does. */
export type OtherNames = Readonly<Record<string, readonly string[]>>;

/** Limit on the remembered warnings. */
const WARNINGS_MAX = 1_000;
const warned = new Set<string>();

/**
 * Makes a check of option objects. An unknown name without an effect on data only causes a warning, once, because
 * programs may run with it.
 */
export function optionCheck<Options extends object>(
  names: OptionNames<Options>,
  refuse: (text: string) => Error,
  others: OtherNames = {},
): (call: string, options: Options | undefined) => void {
  const known = Object.keys(names) as (keyof Options & string)[];
  return (call, options) => {
    if (options === undefined) return;
    if (typeof options !== 'object' || options === null) {
      throw refuse(`${call}: the options must be an object, not ${String(options)}`);
    }
    for (const name of Object.keys(options)) {
      if (Object.hasOwn(names, name) || (options as Record<string, unknown>)[name] === undefined) continue;
      const meant = Object.keys(others).find((one) => others[one]!.includes(name)) ?? likeliest(name, known);
      if (meant !== undefined && (names as Record<string, Effect>)[meant] !== 'call') {
        throw refuse(`${call} has no option ${JSON.stringify(name)}; use ${meant}`);
      }
      const list = known.length === 0 ? 'it accepts no options' : `valid options: ${known.join(', ')}`;
      warnOnce(`${call} ignores the unknown option ${JSON.stringify(name)}; ${meant ? `use ${meant}` : list}`);
    }
  };
}

/** `ttlSeconds` and `leaseId` are taken for `ttl` and `lease`, and `revision` for `ifRevision`. */
function likeliest<Name extends string>(name: string, known: readonly Name[]): Name | undefined {
  const [similar] = similarNames(name, known);
  if (similar !== undefined) return similar as Name;
  const words = (text: string) => text.split(/(?=[A-Z])|[-_]/).map((word) => word.toLowerCase());
  const given = new Set(words(name));
  return known.find((one) => words(one).some((word) => word.length > 2 && given.has(word)));
}

function warnOnce(text: string): void {
  if (warned.has(text) || warned.size >= WARNINGS_MAX) return;
  warned.add(text);
  const { process, console } = globalThis as unknown as {
    process?: { emitWarning?(text: string, name: string): void };
    console: { warn(text: string): void };
  };
  if (process?.emitWarning === undefined) console.warn(text);
  else process.emitWarning(text, 'RosterWarning');
}
