/** Apart from records.ts, so that the console's first load does not include its parser. */
import { SYSTEM_PREFIX } from '../prefixes.ts';

export const TRAFFIC_PREFIX = `${SYSTEM_PREFIX}traffic/`;
