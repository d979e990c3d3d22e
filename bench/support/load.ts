/**
 * Load generator for unary calls.
 *
 * In a closed loop, each logical client keeps one call in flight and sends the next when the response arrives. In an
 * open loop, calls are sent at a fixed rate regardless of outstanding responses, so a server stall shows up in the
 * latency of every call that was due during it.
 *
 * With multiple members, calls are distributed round-robin, as in etcd's Go client.
 */
import { callHeaders, GrpcConnection } from './grpc-connection.ts';
import { Histogram } from './histogram.ts';

/** An RPC and a generator for its requests. */
export interface CallKind {
  readonly path: string;
  /** Encodes the next request. `client` is zero-based. */
  readonly request: (client: number) => Uint8Array;
  /** A shorter response is an error, because it means the server did not do the requested work. Default: 0. */
  readonly replyBytesMin?: number;
  /** Relative frequency among the kinds. Default: 1. */
  readonly weight?: number;
}

export interface LoadOptions {
  /** Ports of the members to call. Calls are spread evenly across them. */
  readonly ports: readonly number[];
  /** Number of logical clients. */
  readonly clients: number;
  /** Total connections across all clients, with at least one per member. */
  readonly connections: number;
  /** With multiple kinds, each call picks one at random. */
  readonly kinds: readonly [CallKind, ...CallKind[]];
}

export interface RunOptions {
  /** Runs an open loop at this many calls per second. The default is a closed loop. */
  readonly perSecond?: number;
  /** The run fails if no response arrives for this long. Default: one minute. */
  readonly stallMs?: number;
  /** Returns true if the error should end the run normally. Any other error fails the run. */
  readonly endsAt?: (status: number, text: string) => boolean;
}

export interface LoadResult {
  perSecond: number;
  latencyMs: Histogram;
  /** Fraction of one core that this process used. */
  generatorCpuPart: number;
  /** The error that ended the run, if `endsAt` accepted one. */
  ended?: { readonly status: number; readonly text: string };
}

interface Lane {
  readonly connection: GrpcConnection;
  /** Header blocks, indexed by call kind. */
  readonly headers: readonly Buffer[];
}

/**
 * Limit on in-flight calls in an open loop. Reaching it means the server cannot sustain the rate, and the run fails.
 */
const UNANSWERED_MAX = 50_000;
const TICK_MS = 1;
const STALL_MS = 60_000;
/** Timers can fire this late even when idle. Only calls sent later than this count the delay as latency. */
const TIMER_COARSENESS_MS = 2;

/** Runs the load for `seconds`. Any failed call fails the run. */
export async function runLoad(options: LoadOptions & { seconds: number } & RunOptions): Promise<LoadResult> {
  const load = await Load.open(options);
  try {
    return await load.run(options.seconds * 1000, options);
  } finally {
    load.close();
  }
}

/** A load generator whose connections are reused across runs. */
export class Load {
  readonly #options: LoadOptions;
  /** Indexed by member. */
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
   * `end` is either a duration in milliseconds or a predicate, evaluated before each call, that returns whether to
   * continue. If the predicate throws, the run fails. Waits for in-flight calls before resolving.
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
