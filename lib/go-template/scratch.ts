/** The `scratch` function, which stores values for the duration of a render. */
import type { ByteString } from '../../core/util/bytes.ts';
import type { Budget } from './budget.ts';
import { GoCallError } from './errors.ts';
import type { GoFunction, Parameter } from './function.ts';
import { GoList, GoMap, GoStruct, type GoValue } from './values.ts';

type ScratchValues = Map<ByteString, GoValue>;

function getMapEntries(values: ScratchValues, key: GoValue): ScratchValues {
  const found = values.get(key as ByteString) ?? new GoMap(new Map());
  if (!(found instanceof GoMap)) throw new GoCallError('the scratch value is not a map');
  return found.entries as ScratchValues;
}

/** With `keepExisting`, does not overwrite an existing value. */
function set(values: ScratchValues, key: GoValue, value: GoValue, keepExisting = false): string {
  if (!keepExisting || !values.has(key as ByteString)) values.set(key as ByteString, value);
  return '';
}

/** Copies the map before adding a list or map, so that it can never contain itself. */
function setInMap(
  values: ScratchValues,
  [key, name, value]: readonly GoValue[],
  budget: Budget,
  keepExisting = false,
): string {
  const entries = getMapEntries(values, key);
  const isShared = typeof value === 'object' && value !== null && !(value instanceof GoStruct);
  if (isShared) budget.spend(entries.size);
  const target = isShared ? new Map(entries) : entries;
  set(target, name, value, keepExisting);
  return set(values, key, new GoMap(target));
}

type Method = readonly [Parameter[], (values: ScratchValues, args: readonly GoValue[], budget: Budget) => GoValue];

export const METHODS: Readonly<Record<string, Method>> = {
  Key: [['string'], (values, [key]) => values.has(key as ByteString)],
  Get: [['string'], (values, [key]) => values.get(key as ByteString) ?? null],
  Set: [['string', 'any'], (values, [key, value]) => set(values, key, value)],
  SetX: [['string', 'any'], (values, [key, value]) => set(values, key, value, true)],
  MapSet: [['string', 'string', 'any'], setInMap],
  MapSetX: [['string', 'string', 'any'], (values, args, budget) => setInMap(values, args, budget, true)],
  MapValues: [
    ['string'],
    (values, [key], budget) => {
      const map = new GoMap(getMapEntries(values, key));
      budget.chargeItems(map.entries.size);
      return new GoList(
        '[]interface {}',
        map.sortedKeys().map((name) => map.entries.get(name)),
      );
    },
  ],
};

export class Scratch extends GoStruct {
  readonly #values: ScratchValues = new Map();

  constructor() {
    super('*template.Scratch', new Map());
  }

  findMethod(name: ByteString): GoFunction | undefined {
    if (!Object.hasOwn(METHODS, name)) return undefined;
    const [parameters, run] = METHODS[name]!;
    return { parameters, run: (args, { budget }) => run(this.#values, args, budget) };
  }
}

/** Keyed by budget, because each budget lives for exactly one render. */
const scratchByRender = new WeakMap<Budget, Scratch>();

export const scratch: GoFunction = {
  parameters: [],
  run: (_args, { budget }) => {
    const found = scratchByRender.get(budget) ?? new Scratch();
    scratchByRender.set(budget, found);
    return found;
  },
};
