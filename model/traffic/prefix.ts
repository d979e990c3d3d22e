/** Apart from records.ts, so that the console's first load does not include its parser. */
import { SYSTEM_PREFIX } from '../prefixes.ts';

export const TRAFFIC_PREFIX = `${SYSTEM_PREFIX}traffic/`;
/** What the load balancers must agree on. It takes the place of a service, whose name is never empty. */
export const DECISIONS_PREFIX = `${TRAFFIC_PREFIX}/`;
/** Followed by `<service>/`. Every load balancer may read it, and a team may write its own part. */
export const ANALYSES_PREFIX = `${DECISIONS_PREFIX}analyses/`;
