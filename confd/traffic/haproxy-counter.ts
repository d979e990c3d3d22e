/** Reads the counters that HAProxy keeps anyway, so the cost does not depend on the number of requests. */
import { isTcpUpstream } from '../../model/routes/tcp-port.ts';
import type { Attempts } from '../../model/traffic/route-watch.ts';
import { HaproxySession } from '../reload/haproxy/session.ts';
import { type BackendCounts, type RequestCounter, STATUS_CLASSES, type StatusCounts } from './counts.ts';

/** All backends and servers. */
const SHOW_STAT = 'show stat -1 6 -1';
/** A row has about 400 characters. */
const RESPONSE_CHARS_MAX = 32 * 1024 * 1024;
/** Failed connections, those of them that were retried on the same and on another server, broken responses, and
 * those of them that broke after their header. */
const ERROR_COLUMNS = ['econ', 'wretr', 'wredis', 'eresp', 'srv_abrt'] as const;
const COLUMNS = [...STATUS_CLASSES.map((name) => `hrsp_${name}` as const), ...ERROR_COLUMNS];
const TEXT_COLUMNS = ['pxname', 'svname', 'status', 'check_status', 'addr'] as const;

type Counters = Readonly<Record<(typeof COLUMNS)[number], number>>;

export class HaproxyCounter implements RequestCounter {
  readonly listsIdle = true;
  readonly #socket: string;
  /** The rows are keyed by backend and server. */
  #last: { readonly pid: string | undefined; readonly rows: ReadonlyMap<string, Counters> } | undefined;

  constructor(socket: string) {
    this.#socket = socket;
  }

  async read(): Promise<Map<string, BackendCounts>> {
    const session = new HaproxySession(this.#socket, RESPONSE_CHARS_MAX);
    try {
      await session.open();
      const [info = '', stat = ''] = await session.run(['show info', SHOW_STAT]);
      return this.parse(info, stat);
    } catch (error) {
      // The counts of the gap must not land in one tick.
      this.#last = undefined;
      throw error;
    } finally {
      session.close();
    }
  }

  /** The first call only sets the baseline. A new worker counts from zero. */
  parse(info: string, stat: string): Map<string, BackendCounts> {
    if (!stat.startsWith('# ')) throw new Error(`show stat: ${stat.slice(0, 100)}`);
    const pid = /^Pid: (\d+)/m.exec(info)?.[1];
    const [header = '', ...lines] = stat.slice(2).split('\n');
    const indexes = new Map(header.split(',').map((name, at) => [name, at]));
    // Three quarters of the columns follow the last one that is needed.
    const width = Math.max(...[...COLUMNS, ...TEXT_COLUMNS].map((name) => indexes.get(name) ?? 0)) + 1;
    const rows = new Map<string, Counters>();
    const backends = new Map<string, BackendCounts>();
    let servers = new Map<string, Attempts>();
    let successes = 0;
    for (const line of lines) {
      // A quoted cell, such as the result of a check, may contain commas.
      const cells = (line.includes('"') ? line.replace(/"[^"]*"/g, '') : line).split(',', width);
      const read = (name: keyof Counters | (typeof TEXT_COLUMNS)[number]): string =>
        cells[indexes.get(name) ?? -1] ?? '';
      // A TCP route has no requests, so only its failures would be counted.
      if (isTcpUpstream(read('pxname'))) continue;
      const key = `${read('pxname')} ${read('svname')}`;
      const now = mapColumns((name) => Number(read(name)) || 0);
      const before = this.#last === undefined ? now : this.#last.pid === pid ? this.#last.rows.get(key) : undefined;
      const added = subtract(now, before);
      rows.set(key, now);
      if (read('svname') === 'BACKEND') {
        // A server's 1xx responses include interim ones, such as 100 Continue. The backend's are only the upgrades.
        backends.set(read('pxname'), { responses: toResponses(added), successes: successes + added.hrsp_1xx, servers });
        servers = new Map();
        successes = 0;
        continue;
      }
      // A server counts a response at its header, and the backend at its end, so the two cannot be compared within a tick.
      successes += added.hrsp_2xx + added.hrsp_3xx + added.hrsp_4xx;
      if (read('status').startsWith('MAINT')) continue;
      const isUnreachable = read('status').startsWith('DOWN') && /L4(?:CON|TOUT)/.test(read('check_status'));
      servers.set(read('addr'), toAttempts(added, isUnreachable));
    }
    this.#last = { pid, rows };
    return backends;
  }
}

function mapColumns(read: (name: keyof Counters) => number): Counters {
  const counters: Partial<Record<keyof Counters, number>> = {};
  for (const name of COLUMNS) counters[name] = read(name);
  return counters as Counters;
}

/** A counter that has gone back was cleared, or belongs to a new server of the same name. */
function subtract(now: Counters, before: Counters | undefined): Counters {
  if (before === undefined || COLUMNS.some((name) => now[name] < before[name])) return now;
  return mapColumns((name) => now[name] - before[name]);
}

const toResponses = (counters: Counters): StatusCounts =>
  Object.fromEntries(STATUS_CLASSES.map((name) => [name, counters[`hrsp_${name}`]])) as StatusCounts;

function toAttempts(counters: Counters, isUnreachable: boolean): Attempts {
  const { hrsp_5xx: status, eresp: response, econ, wretr, wredis } = counters;
  const connection = econ + wretr + wredis;
  const answered = STATUS_CLASSES.reduce((sum, name) => sum + counters[`hrsp_${name}`], 0);
  // A response that broke after its header is among the answered ones too.
  const requests = connection + Math.max(answered + response - counters.srv_abrt, response, answered);
  return { requests, failures: { status, connection, response }, isUnreachable };
}
