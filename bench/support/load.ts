/**
 * Load generator for unary calls.
 *
 * In a closed loop, each logical client keeps one call in flight and sends the next when the response arrives. In an
 * open loop, calls are sent at a fixed rate regardless of outstanding responses, so a server stall shows up in the
 * latency of every call that was due during it.
 *
 * With multiple members, calls are distributed round-robin, as in etcd's Go client.
 */
import { encodeCallHeaders, GrpcConnection } from './grpc-connection.ts';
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

interface RunOptions {
  /** Runs an open loop at this many calls per second. The default is a closed loop. */
  readonly perSecond?: number;
  /** The run fails if no response arrives for this long. Default: one minute. */
  readonly stallMs?: number;
  /** Returns true if the error should end the run normally. Any other error fails the run. */
  readonly isStopError?: (status: number, text: string) => boolean;
}

export interface LoadResult {
  perSecond: number;
  latencyMs: Histogram;
  /** Fraction of one core that this process used. */
  generatorCpuPart: number;
  /** The error that ended the run, if `isStopError` accepted one. */
  ended?: { readonly status: number; readonly text: string };
}

interface Channel {
  readonly connection: GrpcConnection;
  /** Header blocks, indexed by call kind. */
  readonly headers: readonly Buffer[];
}

/**
 * Limit on in-flight calls in an open loop. Reaching it means the server cannot sustain the rate, and the run fails.
 */
const IN_FLIGHT_MAX = 50_000;
const TICK_MS = 1;
const STALL_MS = 60_000;
/** Timers can fire this late even when idle. Only calls sent later than this count the delay as latency. */
const TIMER_SLACK_MS = 2;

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
  readonly #channels: readonly (readonly Channel[])[];
  /** The index of each kind, repeated according to its weight. */
  readonly #weightedKinds: readonly number[];

  private constructor(options: LoadOptions, channels: readonly (readonly Channel[])[]) {
    this.#options = options;
    this.#channels = channels;
    this.#weightedKinds = options.kinds.flatMap(({ weight = 1 }, kind) => new Array<number>(weight).fill(kind));
  }

  static async open(options: LoadOptions): Promise<Load> {
    const { ports, kinds } = options;
    const connectionsPerMember = Math.ceil(Math.min(options.connections, options.clients) / ports.length);
    const channels: Channel[][] = [];
    for (const port of ports) {
      const headers = kinds.map(({ path }) => encodeCallHeaders(path, `127.0.0.1:${port}`));
      const opening = Array.from({ length: connectionsPerMember }, () => GrpcConnection.open(port));
      channels.push((await Promise.all(opening)).map((connection) => ({ connection, headers })));
    }
    return new Load(options, channels);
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
        shouldContinue: (calls) => {
          if (ended !== undefined) return false;
          if (typeof end === 'number') return performance.now() < startMs + end;
          try {
            return end(calls);
          } catch (error) {
            reject(error);
            return false;
          }
        },
        fail: (error, status, text = '') => {
          if (status === undefined || options.isStopError?.(status, text) !== true) reject(error);
          else ended ??= { status, text };
        },
        finish: () => {
          const seconds = (performance.now() - startMs) / 1000;
          const { user, system } = process.cpuUsage(cpu);
          const generatorCpuPart = (user + system) / 1e6 / seconds;
          const result = { perSecond: latencyMs.count / seconds, latencyMs, generatorCpuPart };
          resolve(ended === undefined ? result : { ...result, ended });
        },
      };
      for (const { connection } of this.#channels.flat()) connection.onError = reject;
      if (options.perSecond === undefined) this.#runClosedLoop(run);
      else this.#runOpenLoop(run, startMs, options.perSecond);
    });
    return running.finally(() => clearInterval(watchdog));
  }

  close(): void {
    for (const { connection } of this.#channels.flat()) connection.close();
  }

  #runClosedLoop(run: Run): void {
    const { clients } = this.#options;
    let running = clients;
    let calls = 0;
    const next = (client: number, call: number): void => {
      if (!run.shouldContinue(calls)) {
        if (--running === 0) run.finish();
        return;
      }
      calls++;
      this.#call(run, client, call, performance.now(), () => next(client, call + 1));
    };
    for (let client = 0; client < clients; client++) next(client, 0);
  }

  #runOpenLoop(run: Run, startMs: number, perSecond: number): void {
    const { clients } = this.#options;
    let calls = 0;
    let completed = 0;
    let isSending = true;
    const tick = (): void => {
      for (;;) {
        const dueMs = startMs + (calls * 1000) / perSecond;
        const nowMs = performance.now();
        if (dueMs > nowMs) break;
        isSending = run.shouldContinue(calls);
        if (!isSending) break;
        if (calls - completed >= IN_FLIGHT_MAX) {
          run.fail(new Error(`the server cannot keep up with ${perSecond}/s: ${IN_FLIGHT_MAX} calls are unanswered`));
          return;
        }
        const sentMs = nowMs - dueMs < TIMER_SLACK_MS ? nowMs : dueMs;
        this.#call(run, calls % clients, Math.floor(calls / clients), sentMs, () => {
          completed++;
          if (!isSending && completed === calls) run.finish();
        });
        calls++;
      }
      if (isSending) setTimeout(tick, TICK_MS);
      else if (completed === calls) run.finish();
    };
    tick();
  }

  #call(run: Run, client: number, call: number, sentMs: number, done: () => void): void {
    const weightedKinds = this.#weightedKinds;
    const kind = weightedKinds.length === 1 ? 0 : weightedKinds[Math.floor(Math.random() * weightedKinds.length)]!;
    const { request, path, replyBytesMin = 0 } = this.#options.kinds[kind]!;
    const channels = this.#channels[(client + call) % this.#channels.length]!;
    const { connection, headers } = channels[client % channels.length]!;
    connection.callForResponseSize(headers[kind]!, request(client), (status, replyBytes, text) => {
      if (status !== 0) run.fail(new Error(`${path} answered gRPC status ${status}: ${text}`), status, text);
      else if (replyBytes < replyBytesMin)
        run.fail(new Error(`${path} answered ${replyBytes} bytes, not ${replyBytesMin} or more`));
      else run.latencyMs.record(performance.now() - sentMs);
      done();
    });
  }
}

interface Run {
  readonly latencyMs: Histogram;
  shouldContinue(calls: number): boolean;
  fail(error: Error, status?: number, text?: string): void;
  finish(): void;
}
