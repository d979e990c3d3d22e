/** Sizes the pools of idle connections to instances. Each worker has one for each upstream. */
import { parseDirectives } from './syntax.ts';

/** Applications wait longer before they close an idle connection: 2 s in Gunicorn, and 5 s in Node.js, Uvicorn and Apache. */
export const IDLE_TIMEOUT = '500ms';

const POOL_SIZE_MAX = 512;
/** Each slot costs about 150 bytes, whether or not it is used. */
const STANDALONE_SLOTS = 65_536;
const STANDALONE_POOL_SIZE_MIN = 16;
const NGINX_DEFAULT_CONNECTIONS = 512;

/**
 * nginx does not close an idle upstream connection to make room for a client, so all pools together get a third of the
 * connections in `mainFile`. Without that file, a worker has more connections than it can leave idle within the timeout.
 * A power of two rarely changes.
 */
export function choosePoolSize(upstreams: number, mainFile: string | undefined): number {
  const slots = mainFile === undefined ? STANDALONE_SLOTS : readWorkerConnections(mainFile) / 3;
  const share = Math.floor(2 ** Math.floor(Math.log2(Math.min(slots / Math.max(upstreams, 1), POOL_SIZE_MAX))));
  return mainFile === undefined ? Math.max(share, STANDALONE_POOL_SIZE_MIN) : share;
}

function readWorkerConnections(mainFile: string): number {
  const events = parseDirectives(mainFile).find(({ words }) => words[0] === 'events');
  const limit = events?.children?.find(({ words }) => words[0] === 'worker_connections');
  return Number(limit?.words[1]) || NGINX_DEFAULT_CONNECTIONS;
}
