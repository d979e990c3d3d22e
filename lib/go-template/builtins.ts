/** Built-in Go template functions. The evaluator implements `and` and `or` itself, because they short-circuit. */
import type { ByteString } from '../../core/util/bytes.ts';
import { accessFunctions } from './access.ts';
import { comparisons } from './compare.ts';
import { GoCallError } from './errors.ts';
import { escapeFunctions } from './escape.ts';
import type { GoFunction } from './function.ts';
import { print, printFormat, printLine } from './printf.ts';
import { getTypeName, isTrue } from './values.ts';

const logicalOperator: GoFunction = { parameters: ['value'], variadic: 'value', run: ([first]) => first };

export const builtins: Readonly<Record<string, GoFunction>> = {
  ...comparisons,
  ...accessFunctions,
  ...escapeFunctions,
  and: logicalOperator,
  or: logicalOperator,
  not: { parameters: ['value'], run: ([value]) => !isTrue(value) },
  print: { parameters: [], variadic: 'any', run: (args, { budget }) => print(args, budget) },
  println: { parameters: [], variadic: 'any', run: (args, { budget }) => printLine(args, budget) },
  printf: {
    parameters: ['string'],
    variadic: 'any',
    run: ([format, ...args], { budget }) => printFormat(format as ByteString, args, budget),
  },
  call: {
    parameters: ['value'],
    variadic: 'value',
    run: ([value]) => {
      const description = value === undefined || value === null ? 'nil' : `a value of type ${getTypeName(value)}`;
      throw new GoCallError(`${description} is not a function`);
    },
  },
};
