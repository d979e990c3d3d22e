/**
 * Selects the function set for a template. Some names mean different things in confd and consul-template. A template
 * that calls only confd's functions keeps confd's semantics, regardless of its filename.
 */
import { coerceArgument } from '../../../lib/go-template/arguments.ts';
import { builtins } from '../../../lib/go-template/builtins.ts';
import { scratch } from '../../../lib/go-template/scratch.ts';
import { GoList, type GoValue } from '../../../lib/go-template/values.ts';
import { confdFunctions } from './confd-functions.ts';
import { consulHelpers, consulVariants } from './consul-helpers.ts';
import { consulKeyFunctions, consulLs } from './consul-key-functions.ts';
import { executeTemplate } from './execute-template.ts';
import { include } from './include.ts';
import { nodeFunctions } from './node-functions.ts';
import type { RenderFunction } from './render-context.ts';
import { routeFunctions } from './route-functions.ts';
import { consulService, serviceFunctions } from './service-functions.ts';
import { utilityFunctions } from './utility-functions.ts';

type Functions = Readonly<Record<string, RenderFunction>>;

/** Calls the overload that `choose` selects for the arguments, or `fallback` if there is none. */
function overload(
  fallback: RenderFunction,
  choose: (args: readonly GoValue[]) => RenderFunction | false,
): RenderFunction {
  return {
    parameters: fallback.parameters.map(() => 'value'),
    run: (args, context) => {
      const { parameters, run } = choose(args) || fallback;
      return run(
        parameters.map((type, index) => coerceArgument(args[index], type)),
        context,
      );
    },
  };
}

const confdDialect: Functions = { ...builtins, ...utilityFunctions, ...confdFunctions, include };
const consulAdditions: Functions = {
  ...serviceFunctions,
  ...consulKeyFunctions,
  ...consulHelpers,
  ...nodeFunctions,
  executeTemplate,
  ...routeFunctions,
  scratch,
};
const consulDialect: Functions = {
  ...confdDialect,
  ...consulAdditions,
  ...consulVariants,
  service: consulService,
  ls: consulLs,
};

/** Uses consul-template's variant wherever the arguments would be invalid or meaningless for confd's. */
const mixedDialect: Functions = {
  ...confdDialect,
  ...consulAdditions,
  ...Object.fromEntries(
    ['split', 'regexReplaceAll', 'trimPrefix', 'trimSuffix'].map((name) => [
      name,
      { ...confdDialect[name]!, piped: consulDialect[name]! },
    ]),
  ),
  contains: {
    ...overload(confdDialect.contains!, ([a, b]) =>
      a instanceof GoList ? consulAdditions.in! : b instanceof GoList && consulAdditions.has!,
    ),
    piped: consulAdditions.has!,
  },
  join: overload(confdDialect.join!, ([first]) => typeof first === 'string' && consulDialect.join!),
  ls: overload(confdDialect.ls!, ([path]) => typeof path === 'string' && !path.startsWith('/') && consulLs),
};

const confdCompatibleDialect: Functions = {
  ...confdDialect,
  contains: overload(confdDialect.contains!, ([a]) => a instanceof GoList && consulAdditions.in!),
};

const toMap = (functions: Functions): ReadonlyMap<string, RenderFunction> => new Map(Object.entries(functions));
export const DIALECTS = {
  confd: toMap(confdCompatibleDialect),
  // In confd, a relative path never matches anything.
  confdWithPairs: toMap({ ...confdCompatibleDialect, ls: mixedDialect.ls! }),
  mixed: toMap(mixedDialect),
  consul: toMap(consulDialect),
};

export const isFunction = (name: string): boolean => DIALECTS.mixed.has(name);

/** The Handlebars helpers have the same names. */
export function findListingFunctions(kind: NonNullable<RenderFunction['lists']>): string[] {
  return Object.keys(mixedDialect).filter((name) => mixedDialect[name]!.lists === kind);
}

/** `called` holds the names of the functions that the template calls. With `prefersConsul`, the file's name is ignored. */
export function chooseFunctions(
  file: string,
  called: ReadonlySet<string>,
  prefersConsul = false,
): ReadonlyMap<string, RenderFunction> {
  const usesConfdKeyFunctions = ['get', 'gets', 'getv', 'getvs', 'exists', 'lsdir'].some((name) => called.has(name));
  if (prefersConsul && !usesConfdKeyFunctions) return DIALECTS.consul;
  const isConsul = file.endsWith('.ctmpl') && !usesConfdKeyFunctions;
  if ([...called].some((name) => Object.hasOwn(consulAdditions, name)))
    return isConsul ? DIALECTS.consul : DIALECTS.mixed;
  return isConsul ? DIALECTS.confdWithPairs : DIALECTS.confd;
}
