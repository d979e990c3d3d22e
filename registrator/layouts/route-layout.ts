import { DEFAULT_PREFIXES } from '../../model/services/layout.ts';
import type { Layout } from './layout.ts';

/** Renderers read routes only from the `json` layout under this prefix. */
export const ROUTE_ROOT = `${DEFAULT_PREFIXES.json}/`;
/** `--layout json` alone would stop the agent from writing the keys that existing consumers read. */
export const MISSING_ROUTE_LAYOUT =
  `the agent does not write the json layout under ${ROUTE_ROOT}; add it to the current layouts, as in ` +
  '--layout address --layout json';

export function hasRouteLayout(layouts: readonly Layout[]): boolean {
  return layouts.some(({ kind, root }) => kind === 'json' && root === ROUTE_ROOT);
}
