/** The Handlebars helpers that depend on the current render: its keys, variables, time and DNS names. */
import { sortText } from '../../lib/text/go-path.ts';
import { ReadError, type TemplatePair, type TrackingReader } from '../keys/reader.ts';
import { formatTime } from './format-helpers.ts';
import { getRenderBudget } from './render-budget.ts';
import type { RenderInputs } from './render-inputs.ts';
import { createBareRecord, expectString, HelperError, type HelperFunction } from './text-helpers.ts';

interface RenderState extends RenderInputs {
  readonly keys: TrackingReader;
  /** Values that `set` stores for `var`. */
  readonly variables: Map<string, unknown>;
  /** Length of the output so far. */
  outputLength: number;
}

/** The current render. Renders are synchronous, so there is at most one. */
let activeRender: RenderState | undefined;

/** Makes `keys` and `inputs` available to the helpers while `run` executes. */
export function withActiveRender<T>(keys: TrackingReader, inputs: RenderInputs, run: () => T): T {
  activeRender = { ...inputs, keys, variables: new Map(), outputLength: 0 };
  try {
    return run();
  } finally {
    activeRender = undefined;
  }
}

export function requireActiveRender(name: string): RenderState {
  if (activeRender === undefined) throw new HelperError(`${name}: can only be called during a render`);
  return activeRender;
}

/** Reads keys and charges the cost to the render budget. */
function readKeys<T>(name: string, run: (keys: TrackingReader) => T): T {
  const { keys } = requireActiveRender(name);
  const before = keys.visitedCount;
  const result = run(keys);
  // The reader counts a key that matches a pattern twice.
  const visited = Math.ceil((keys.visitedCount - before) / 2);
  getRenderBudget().spend(Math.max(visited, Array.isArray(result) ? result.length : 0));
  return result;
}

export function toPairRecord(pair: TemplatePair): object {
  // Copying the descriptors leaves an encrypted value unread.
  return Object.defineProperties(createBareRecord([]), Object.getOwnPropertyDescriptors(pair));
}

function getv(key: unknown, ...fallback: unknown[]): string {
  const name = expectString('getv', key);
  const value = readKeys('getv', (keys) => keys.value(name));
  if (value !== undefined) return value;
  if (fallback.length > 0) return expectString('getv', fallback[0]);
  throw new ReadError(`getv: key does not exist: ${name}`);
}

function get(key: unknown): object {
  const name = expectString('get', key);
  const value = readKeys('get', (keys) => keys.value(name));
  if (value === undefined) throw new ReadError(`get: key does not exist: ${name}`);
  return toPairRecord({ key: name, value });
}

function getvs(pattern: unknown): string[] {
  const pairs = readKeys('getvs', (keys) => keys.glob(expectString('getvs', pattern)));
  return sortText(pairs.map(({ value }) => value));
}

export const storeHelpers: Readonly<Record<string, HelperFunction>> = {
  getv,
  get,
  gets: (pattern) => readKeys('gets', (keys) => keys.glob(expectString('gets', pattern))).map(toPairRecord),
  getvs,
  ls: (path) => readKeys('ls', (keys) => keys.list(expectString('ls', path))),
  lsdir: (path) => readKeys('lsdir', (keys) => keys.listDirectories(expectString('lsdir', path))),
  exists: (key) => readKeys('exists', (keys) => keys.exists(expectString('exists', key))),
};

function setVariable(name: unknown, value: unknown): string {
  requireActiveRender('set').variables.set(expectString('set', name), value);
  return '';
}

function getVariable(name: unknown, ...fallback: unknown[]): unknown {
  const { variables } = requireActiveRender('var');
  const key = expectString('var', name);
  if (variables.has(key)) return variables.get(key);
  if (fallback.length > 0) return fallback[0];
  throw new HelperError(`var: variable ${key} is not set`);
}

function createLookupHelper(name: string, part: string): HelperFunction {
  return (host) =>
    sortText(
      requireActiveRender(name)
        .names.addresses(expectString(name, host))
        .filter((address) => address.includes(part)),
    );
}

/** Functions whose result depends on the render, not only on the arguments. */
export const renderHelpers: Readonly<Record<string, HelperFunction>> = {
  set: setVariable,
  var: getVariable,
  datetime: (layout) => formatTime(requireActiveRender('datetime').now, layout),
  lookupIP: createLookupHelper('lookupIP', ''),
  lookupIPV4: createLookupHelper('lookupIPV4', '.'),
  lookupIPV6: createLookupHelper('lookupIPV6', ':'),
};
