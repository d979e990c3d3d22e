import { ARITHMETIC, CONSUL_ARITHMETIC } from './arithmetic.ts';
import { LISTS, MAPS } from './collections.ts';
import { CONVERSIONS, JSON_FUNCTIONS } from './data.ts';
import { FORMATTING, QUOTING } from './formatting.ts';
import type { FunctionGroup } from './function.ts';
import { DNS, HOST } from './host.ts';
import { LOGIC, STRUCTURE } from './logic.ts';
import { ROUTES } from './routes.ts';
import { CONSUL_KEYS, KEYS, SERVICES } from './store.ts';
import { PATTERNS, STRINGS } from './strings.ts';

/** In the order of the page. */
export const FUNCTION_GROUPS: readonly FunctionGroup[] = [
  KEYS,
  CONSUL_KEYS,
  SERVICES,
  ROUTES,
  STRINGS,
  PATTERNS,
  FORMATTING,
  QUOTING,
  JSON_FUNCTIONS,
  CONVERSIONS,
  LISTS,
  MAPS,
  ARITHMETIC,
  CONSUL_ARITHMETIC,
  LOGIC,
  STRUCTURE,
  HOST,
  DNS,
];
