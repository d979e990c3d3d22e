/**
 * A load of unary calls. Closed loop: each logical client has one call in progress and makes the next when it is
 * answered. Open loop: calls are made at a fixed rate, whether or not others have been answered, so that a stalled
 * server shows in the latency of all calls that were due meanwhile. With several members, the calls rotate among them,
 * as in etcd's Go client.
 */
import { callHeaders, GrpcConnection } from './grpc-connection.ts';
import { Histogram } from './histogram.ts';

/** One RPC with requests of one kind. */
export interface CallKind {
  readonly path: string;
  /** Encodes the next request; `client` counts from 0. */
  readonly request: (client: number) => Uint8Array;
  /** A shorter response is an error, because the server has not done what was asked. Default: 0. */
  readonly replyBytesMin?: number;
  /** Relative frequency among the kinds. Default: 1. */
  readonly weight?: number;
}

export interface LoadOptions {
  /** The members to call, each equally often. */
  readonly ports: readonly number[];
  /** Logical clients. */
  readonly clients: number;
  /** Connections of all clients together; at least one to each member. */
  readonly connections: number;
  /** If there are several, each call is of a random kind. */
  readonly kinds: readonly [CallKind, ...CallKind[]];
}

export interface RunOptions {
  /** Makes an open loop with this many calls per second; the default is a closed loop. */
  readonly perSecond?: number;
  /** The run fails if nothing is answered for this long. Default: a minute. */
  readonly stallMs?: number;
  /** Returns true if this error ends the run normally. All others make it fail. */
  readonly endsAt?: (status: number, text: string) => boolean;
}

export interface LoadResult {
  perSecond: number;
  latencyMs: Histogram;
  /** Share of one core that this process used. */
  generatorCpuPart: number;
  /** See `endsAt`. */
  ended?: { readonly status: number; readonly text: string };
}

interface Lane {
  readonly connection: GrpcConnection;
  /** By kind. */
  readonly headers: readonly Buffer[];
}

/** Unanswered calls in an open loop. At this limit the server cannot keep up with the rate, and the run fails. */
const UNANSWERED_MAX = 50_000;
const TICK_MS = 1;
const STALL_MS = 60_000;
/** Timers are late by this much even without load. Only later calls count the delay as latency. */
const TIMER_COARSENESS_MS = 2;

/** Runs the load for `seconds`; a failed call makes the run fail. */
export async function runLoad(options: LoadOptions & { seconds: number } & RunOptions): Promise<LoadResult> {
  const load = await Load.open(options);
  try {
    return await load.run(options.seconds * 1000, options);
  } finally {
    load.close();
  }
}

/** Connections that are kept for several runs. */
export class Load {
  readonly #options: LoadOptions;
  /** By member. */
  readonly #lanes: readonly (readonly Lane[])[];
  /** The index of each kind, repeated according to its weight. */
  readonly #lots: readonly number[];

  private constructor(options: LoadOptions, lanes: readonly (readonly Lane[])[]) {
    this.#options = options;
    this.#lanes = lanes;
    this.#lots = options.kinds.flatMap(({ weight = 1 }, kind) => new Array<number>(weight).fill(kind));
  }

  static async open(options: LoadOptions): Promise<Load> {
    const { ports, kinds } = options;
    const each = Math.ceil(Math.min(options.connections, options.clients) / ports.length);
    const lanes: Lane[][] = [];
    for (const port of ports) {
      const headers = kinds.map(({ path }) => callHeaders(path, `127.0.0.1:${port}`));
      const opening = Array.from({ length: each }, () => GrpcConnection.open(port));
      lanes.push((await Promise.all(opening)).map((connection) => ({ connection, headers })));
    }
    return new Load(options, lanes);
  }

  /**
   * `end` is a duration in milliseconds, or a function that is called before each call and returns whether to continue;
   * if it throws, the run fails. Waits for the calls in progress.
   */
  run(end: number | ((calls: number) => boolean), options: RunOptions = {}): Promise<LoadResult> {
    const latencyMs = new Histogram();
    const cpu = process.cpuUsage();
    const { stallMs = STALL_MS } = options;
    let watchdog: NodeJS.Timeout | undefined;
    const running = new Promise<LoadResult>((resolve, reject) => {
      const startMs = performance.now();
      let seen = 0;
      watchdog = setInterval(() => {
        if (latencyMs.count === seen) reject(new Error(`nothing has been answered for ${stallMs} ms`));
        seen = latencyMs.count;
      }, stallMs);
      let ended: LoadResult['ended'];
      const run: Run = {
        latencyMs,
        goesOn: (calls) => {
          if (ended !== undefined) return false;
          if (typeof end === 'number') return performance.now() < startMs + end;
          try {
            return end(calls);
          } catch (error) {
            reject(error);
            return false;
          }
        },
        failed: (error, status, text = '') => {
          if (status === undefined || options.endsAt?.(status, text) !== true) reject(error);
          else ended ??= { status, text };
        },
        over: () => {
          const seconds = (performance.now() - startMs) / 1000;
          const { user, system } = process.cpuUsage(cpu);
          const generatorCpuPart = (user + system) / 1e6 / seconds;
          const result = { perSecond: latencyMs.count / seconds, latencyMs, generatorCpuPart };
          resolve(ended === undefined ? result : { ...result, ended });
        },
      };
      for (const { connection } of this.#lanes.flat()) connection.onError = reject;
      if (options.perSecond === undefined) this.#closedLoop(run);
      else this.#openLoop(run, startMs, options.perSecond);
    });
    return running.finally(() => clearInterval(watchdog));
  }

  close(): void {
    for (const { connection } of this.#lanes.flat()) connection.close();
  }

  #closedLoop(run: Run): void {
    const { clients } = this.#options;
    let running = clients;
    let calls = 0;
    const next = (client: number, call: number): void => {
      if (!run.goesOn(calls)) {
        if (--running === 0) run.over();
        return;
      }
      calls++;
      this.#call(run, client, call, performance.now(), () => next(client, call + 1));
    };
    for (let client = 0; client < clients; client++) next(client, 0);
  }

  #openLoop(run: Run, startMs: number, perSecond: number): void {
    const { clients } = this.#options;
    let calls = 0;
    let answered = 0;
    let due = true;
    const tick = (): void => {
      for (;;) {
        const dueMs = startMs + (calls * 1000) / perSecond;
        const nowMs = performance.now();
        if (dueMs > nowMs) break;
        due = run.goesOn(calls);
        if (!due) break;
        if (calls - answered >= UNANSWERED_MAX) {
          run.failed(
            new Error(`the server cannot keep up with ${perSecond}/s: ${UNANSWERED_MAX} calls are unanswered`),
          );
          return;
        }
        const sentMs = nowMs - dueMs < TIMER_COARSENESS_MS ? nowMs : dueMs;
        this.#call(run, calls % clients, Math.floor(calls / clients), sentMs, () => {
          answered++;
          if (!due && answered === calls) run.over();
        });
        calls++;
      }
      if (due) setTimeout(tick, TICK_MS);
      else if (answered === calls) run.over();
    };
    tick();
  }

  #call(run: Run, client: number, call: number, sentMs: number, done: () => void): void {
    const lots = this.#lots;
    const kind = lots.length === 1 ? 0 : lots[Math.floor(Math.random() * lots.length)]!;
    const { request, path, replyBytesMin = 0 } = this.#options.kinds[kind]!;
    const lanes = this.#lanes[(client + call) % this.#lanes.length]!;
    const { connection, headers } = lanes[client % lanes.length]!;
    connection.callCounted(headers[kind]!, request(client), (status, replyBytes, text) => {
      if (status !== 0) run.failed(new Error(`${path} answered gRPC status ${status}: ${text}`), status, text);
      else if (replyBytes < replyBytesMin)
        run.failed(new Error(`${path} answered ${replyBytes} bytes, not ${replyBytesMin} or more`));
      else run.latencyMs.record(performance.now() - sentMs);
      done();
    });
  }
}

interface Run {
  readonly latencyMs: Histogram;
  goesOn(calls: number): boolean;
  failed(error: Error, status?: number, text?: string): void;
  over(): void;
}
