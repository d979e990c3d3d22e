/**
 * Client for the part of the Docker Engine API that Roster needs: ping, list, inspect, events, and a container's
 * commands, processes and log, over a unix socket, TCP or TLS. Podman's compatible socket works, too.
 */

import { Agent, type ClientRequest, type IncomingMessage, type RequestOptions, request } from 'node:http';
import { Agent as TlsAgent, request as tlsRequest } from 'node:https';
import { readStreamWithLimit } from '../async/limited-stream.ts';
import { buildTlsOptions, type Pem } from '../tls/pem.ts';

/** The newest API version that this client supports. Older engines are used with their own version. */
const API_VERSION_MAX = '1.51';
/** Timeout for any call other than the event stream, in milliseconds. */
const CALL_TIMEOUT_MS = 10_000;
/** Limits on the body of a response and on a line of the event stream. */
export const BODY_BYTES_MAX = 16 * 1024 * 1024;
export const EVENT_CHARS_MAX = 1024 * 1024;
/** Maximum number of images whose exposed ports are cached. */
const CACHED_IMAGES_MAX = 1_000;
/** Limit on concurrent inspections. */
export const CONCURRENT_INSPECTIONS_MAX = 16;

export type EngineAddress =
  | { readonly socketPath: string }
  | {
      readonly host: string;
      readonly port: number;
      /** Prefix for API paths, if a proxy requires one. */
      readonly basePath?: string;
      readonly tls?: Pem;
    };

/** The engine is unavailable, returned an error status, or sent an invalid response. */
export class EngineError extends Error {
  override name = 'EngineError';
  /** HTTP status of the response; 0 for other errors. */
  readonly status: number;

  constructor(message: string, status = 0, options?: ErrorOptions) {
    super(message, options);
    this.status = status;
  }
}

/** The fields of `GET /containers/json` that the agent uses. */
export interface ContainerSummary {
  Id: string;
  Names?: string[];
  State?: string;
  Status?: string;
  Labels?: Record<string, string> | null;
  Ports?: { IP?: string; PrivatePort: number; PublicPort?: number; Type: string }[];
  NetworkSettings?: { Networks?: Record<string, { IPAddress?: string; GlobalIPv6Address?: string }> };
}

export interface PortBinding {
  HostIp?: string;
  HostPort?: string;
}

/** The fields of `GET /containers/{id}/json` that the agent uses. */
export interface ContainerInspect {
  Id: string;
  Name: string;
  /** RFC 3339. */
  Created?: string;
  /** The command, including the entrypoint. */
  Path?: string;
  Args?: string[] | null;
  /** The image ID. `Config.Image` is the reference that the container was created from. */
  Image?: string;
  State: {
    /** While a container is stopping, Podman reports `stopping`, or `running` with `Running: false`. */
    Status?: string;
    Running?: boolean;
    Paused?: boolean;
    Restarting?: boolean;
    ExitCode?: number;
    Pid?: number;
    StartedAt?: string;
    FinishedAt?: string;
    OOMKilled?: boolean;
    /** `Log` holds the most recent HEALTHCHECK results, newest last. */
    Health?: { Status?: string; Log?: { End?: string; Output?: string }[] | null } | null;
  };
  Config: {
    Image?: string;
    Env?: string[] | null;
    Labels?: Record<string, string> | null;
    ExposedPorts?: Record<string, unknown> | null;
    StopSignal?: string;
  };
  HostConfig?: { NetworkMode?: string; AutoRemove?: boolean } | null;
  NetworkSettings?: {
    IPAddress?: string;
    GlobalIPv6Address?: string;
    Ports?: Record<string, PortBinding[] | null> | null;
    Networks?: Record<string, { IPAddress?: string; GlobalIPv6Address?: string } | null> | null;
  } | null;
}

export interface EngineEvent {
  Type?: string;
  Action?: string;
  Actor?: { ID?: string; Attributes?: Record<string, string> };
  timeNano?: number;
}

/** The fields of `GET /services` that the agent uses. */
export interface SwarmService {
  ID: string;
  Spec: {
    Name: string;
    Labels?: Record<string, string> | null;
    TaskTemplate?: { ContainerSpec?: { Env?: string[] | null; Labels?: Record<string, string> | null } | null };
  };
  Endpoint?: {
    Ports?: { Protocol?: string; TargetPort: number; PublishedPort?: number; PublishMode?: string }[] | null;
    VirtualIPs?: { NetworkID: string; Addr?: string }[] | null;
  };
}

/** The fields of `GET /tasks` that the agent uses. */
export interface SwarmTask {
  ServiceID: string;
  Status?: { State?: string };
}

export interface LogLine {
  /** RFC 3339 with nanoseconds, so it sorts as a string. */
  readonly time: string;
  readonly text: string;
}

/** An open event stream. */
export interface EventStream {
  /** Resolves with the reason when either side has ended the stream. */
  readonly ended: Promise<string>;
  close(): void;
}

/**
 * Parses a DOCKER_HOST-style address: `unix:///path`, `/path`, `tcp://host:port/path` or `http://host:port`. `tls`
 * applies to TCP.
 * @throws EngineError if the address has any other format
 */
export function parseEngineAddress(text: string, tls?: Pem): EngineAddress {
  if (text.startsWith('/')) return { socketPath: text };
  if (text.startsWith('unix://')) return { socketPath: text.slice('unix://'.length) };
  if (text.startsWith('ssh://')) {
    throw new EngineError(`${text}: ssh is not supported; forward the Docker socket with ssh -L and use unix:///path`);
  }
  const match = /^(?:tcp|http):\/\/(\[[^\]]+\]|[^:/]*)(?::(\d+))?(\/.*)?$/.exec(text);
  if (match === null) throw new EngineError(`invalid Docker address "${text}" (use unix:///path or tcp://host:port)`);
  const host = match[1]!.replace(/^\[(.*)\]$/, '$1') || 'localhost';
  const port = Number(match[2] ?? (tls === undefined ? 2375 : 2376));
  const basePath = match[3]?.replace(/\/+$/, '');
  return { host, port, ...(basePath ? { basePath } : {}), ...(tls === undefined ? {} : { tls }) };
}

/** Returns the newest API version that both sides support, or undefined if the engine reports no version. */
export function negotiateApiVersion(offered: string | undefined): string | undefined {
  if (offered === undefined || !/^\d+\.\d+$/.test(offered)) return undefined;
  return toVersionNumber(offered) < toVersionNumber(API_VERSION_MAX) ? offered : API_VERSION_MAX;
}

function toVersionNumber(version: string): number {
  const [major, minorPart] = version.split('.');
  return Number(major) * 1_000 + Number(minorPart);
}

export class DockerEngine {
  readonly #address: EngineAddress;
  readonly #callTimeoutMs: number;
  readonly #tls: Pem | undefined;
  readonly #agent: Agent;
  /**
   * Version prefix for API paths. Without one, the engine uses its own version, even if a proxy hides which version
   * that is.
   */
  #versionPrefix = '';
  #isPodman = false;
  /** Exposed ports by image id. */
  readonly #imagePorts = new Map<string, Record<string, unknown>>();

  constructor(address: EngineAddress, callTimeoutMs = CALL_TIMEOUT_MS) {
    this.#address = address;
    this.#tls = 'tls' in address ? address.tls : undefined;
    const pool = { keepAlive: true, maxSockets: CONCURRENT_INSPECTIONS_MAX };
    this.#agent = this.#tls === undefined ? new Agent(pool) : new TlsAgent(pool);
    this.#callTimeoutMs = callTimeoutMs;
  }

  /**
   * Negotiates the API version. Resolves with the engine's clock in whole seconds, or undefined if the response has no
   * date.
   */
  async ping(signal: AbortSignal): Promise<number | undefined> {
    const { response } = await this.#call('/_ping', signal, false);
    const version = negotiateApiVersion(response.headers['api-version']?.toString());
    this.#versionPrefix = version === undefined ? '' : `/v${version}`;
    this.#isPodman = response.headers['libpod-api-version'] !== undefined;
    const seconds = Math.floor(Date.parse(response.headers.date ?? '') / 1000);
    return Number.isNaN(seconds) ? undefined : seconds;
  }

  /** Whether the engine is Podman, whose API omits some fields that Docker reports. Known after a ping. */
  get isPodman(): boolean {
    return this.#isPodman;
  }

  /** Lists running and paused containers. */
  list(signal: AbortSignal): Promise<ContainerSummary[]> {
    return this.#list('containers/json', signal);
  }

  /** Lists swarm services. Rejects if the engine is not a manager. */
  listSwarmServices(signal: AbortSignal): Promise<SwarmService[]> {
    return this.#list('services', signal);
  }

  /** Lists swarm tasks whose desired state is running. */
  listSwarmTasks(signal: AbortSignal): Promise<SwarmTask[]> {
    const filters = JSON.stringify({ 'desired-state': ['running'] });
    return this.#list(`tasks?${new URLSearchParams({ filters })}`, signal);
  }

  listNetworks(signal: AbortSignal): Promise<{ Id: string; Name: string; Ingress?: boolean }[]> {
    return this.#list('networks', signal);
  }

  async #list<T>(path: string, signal: AbortSignal): Promise<T[]> {
    const { body } = await this.#call(`${this.#versionPrefix}/${path}`, signal, false);
    const list = parseJson(body);
    if (!Array.isArray(list)) throw new EngineError(`unexpected response from ${path}: expected a JSON array`);
    return list as T[];
  }

  /** Returns one container, or undefined if it does not exist. */
  async inspect(id: string, signal: AbortSignal): Promise<ContainerInspect | undefined> {
    const path = `${this.#versionPrefix}/containers/${encodeURIComponent(id)}/json`;
    try {
      const { body } = await this.#call(path, signal, true);
      const container = parseJson(body) as Partial<ContainerInspect> | null;
      if (
        typeof container?.Id !== 'string' ||
        typeof container.Name !== 'string' ||
        !container.State ||
        !container.Config
      ) {
        throw new EngineError(`unexpected response: incomplete details for container ${id}`);
      }
      if (this.#isPodman && container.Image) {
        // Podman 4 does not list the exposed ports of a container in a pod or on the host's network.
        container.Config.ExposedPorts ??= await this.#fetchExposedPorts(container.Image, signal);
      }
      return container as ContainerInspect;
    } catch (error) {
      if (error instanceof EngineError && error.status === 404) return undefined;
      throw error;
    }
  }

  /** Subscribes to events. Resolves when the engine starts to respond. Events since `sinceSeconds` are replayed. */
  async events(
    filters: Readonly<Record<string, readonly string[]>>,
    sinceSeconds: number | undefined,
    onEvent: (event: EngineEvent) => void,
    signal: AbortSignal,
  ): Promise<EventStream> {
    const query = new URLSearchParams({ filters: JSON.stringify(filters) });
    if (sinceSeconds !== undefined) query.set('since', String(sinceSeconds));
    const { call, response } = await this.#sendRequest(`${this.#versionPrefix}/events?${query}`, signal, false);
    if (response.statusCode !== 200) {
      throw statusError('cannot subscribe to events', response, await readBody(response));
    }
    const ended = readLines(response, (line) => {
      const event = tryParseJson(line);
      if (event === undefined) call.destroy(new EngineError('received an event that is not valid JSON'));
      else onEvent(event as EngineEvent);
    });
    return { ended: ended.finally(() => call.destroy()), close: () => call.destroy() };
  }

  /** Returns the events that the engine still remembers. Docker keeps the last 256, and none across a restart. */
  async listEvents(
    filters: Readonly<Record<string, readonly string[]>>,
    untilSeconds: number,
    signal: AbortSignal,
  ): Promise<EngineEvent[]> {
    const query = new URLSearchParams({ filters: JSON.stringify(filters), since: '1', until: String(untilSeconds) });
    const { body } = await this.#call(`${this.#versionPrefix}/events?${query}`, signal, true);
    return body.split('\n').flatMap((line) => (tryParseJson(line) as EngineEvent | undefined) ?? []);
  }

  async #fetchExposedPorts(image: string, signal: AbortSignal): Promise<Record<string, unknown>> {
    const cached = this.#imagePorts.get(image);
    if (cached !== undefined) return cached;
    const path = `${this.#versionPrefix}/images/${encodeURIComponent(image)}/json`;
    const body = await this.#call(path, signal, true).then(
      (result) => result.body,
      (error) => {
        // The container can outlive its image.
        if (error instanceof EngineError && error.status === 404) return '{}';
        throw error;
      },
    );
    const { Config: config } = parseJson(body) as Pick<Partial<ContainerInspect>, 'Config'>;
    const ports = config?.ExposedPorts ?? {};
    if (this.#imagePorts.size >= CACHED_IMAGES_MAX) this.#imagePorts.clear();
    this.#imagePorts.set(image, ports);
    return ports;
  }

  /** Creates an exec instance in a container. Resolves with the ID for {@link startExec} and {@link execStatus}. */
  async createExec(
    id: string,
    command: readonly string[],
    env: readonly string[],
    signal: AbortSignal,
  ): Promise<string> {
    const create = { AttachStdout: true, AttachStderr: true, Cmd: command, Env: env };
    const path = `${this.#versionPrefix}/containers/${encodeURIComponent(id)}/exec`;
    const created = parseJson((await this.#call(path, signal, false, create)).body) as { Id?: unknown };
    if (typeof created.Id === 'string') return created.Id;
    throw new EngineError(`unexpected response: no exec ID for the command in container ${id}`);
  }

  /**
   * Starts an exec instance. Resolves when the command closes its output, which `onOutput` receives in the engine's
   * framing.
   */
  async startExec(execId: string, onOutput: (chunk: Buffer) => void, signal: AbortSignal): Promise<void> {
    const path = `${this.#versionPrefix}/exec/${encodeURIComponent(execId)}/start`;
    const { response } = await this.#sendRequest(path, signal, false, { Detach: false, Tty: false });
    if (response.statusCode !== 200) throw statusError(path, response, await readBody(response));
    try {
      for await (const chunk of response as AsyncIterable<Buffer>) onOutput(chunk);
    } catch (error) {
      throw new EngineError(`${path}: ${(error as Error).message}`);
    }
  }

  /** Returns the exit status of a command, undefined while it runs, and -1 if it was never started. */
  async execStatus(execId: string, signal: AbortSignal): Promise<number | undefined> {
    const { body } = await this.#call(`${this.#versionPrefix}/exec/${encodeURIComponent(execId)}/json`, signal, false);
    const { Running, ExitCode } = parseJson(body) as { Running?: boolean; ExitCode?: number | null };
    return Running ? undefined : (ExitCode ?? -1);
  }

  /** Lists the processes of a container, with one value for each of the ps(1) `columns`. Only the last may have spaces. */
  async top(id: string, columns: readonly string[], signal: AbortSignal): Promise<string[][]> {
    const query = new URLSearchParams({ ps_args: `-eww -o ${columns.join(',')}` });
    const { body } = await this.#call(
      `${this.#versionPrefix}/containers/${encodeURIComponent(id)}/top?${query}`,
      signal,
      false,
    );
    return (parseJson(body) as { Processes?: string[][] | null }).Processes ?? [];
  }

  /** Returns the last `count` lines of a container's standard output and standard error. */
  async logs(id: string, count: number, signal: AbortSignal): Promise<LogLine[]> {
    const query = `stdout=1&stderr=1&timestamps=1&tail=${count}`;
    const path = `${this.#versionPrefix}/containers/${encodeURIComponent(id)}/logs?${query}`;
    const { body } = await this.#call(path, signal, false);
    // Skips the binary frame headers, which precede the lines unless the container has a terminal.
    return [...body.matchAll(/(\d{4}-\d\d-\d\dT\S+) (.*)/g)].map(([, time, text]) => ({ time: time!, text: text! }));
  }

  close(): void {
    this.#agent.destroy();
  }

  /** Sends a GET request, or a POST request if `json` is given, and reads the whole response. */
  async #call(
    path: string,
    signal: AbortSignal,
    pooled: boolean,
    json?: object,
  ): Promise<{ response: IncomingMessage; body: string }> {
    const { call, response } = await this.#sendRequest(path, signal, pooled, json);
    const timer = setTimeout(
      () => call.destroy(new EngineError(`${path}: no response within ${this.#callTimeoutMs} ms`)),
      this.#callTimeoutMs,
    );
    try {
      const body = await readBody(response);
      if (response.statusCode !== 200 && response.statusCode !== 201) throw statusError(path, response, body);
      return { response, body };
    } finally {
      clearTimeout(timer);
    }
  }

  /** Sends a request. Resolves when the response headers arrive. */
  #sendRequest(
    path: string,
    signal: AbortSignal,
    pooled: boolean,
    json?: object,
  ): Promise<{ call: ClientRequest; response: IncomingMessage }> {
    return new Promise((resolve, reject) => {
      const { tls: _tls, basePath = '', ...place } = { tls: undefined, basePath: undefined, ...this.#address };
      const options: RequestOptions = {
        ...place,
        ...buildTlsOptions(this.#tls),
        path: `${basePath}${path}`,
        signal,
        agent: pooled ? this.#agent : false,
        method: json === undefined ? 'GET' : 'POST',
        // With TLS, Node verifies the certificate against the host header, so the header must have the real name.
        headers: {
          ...(this.#tls === undefined && { host: 'docker' }),
          ...(json !== undefined && { 'content-type': 'application/json' }),
        },
      };
      const call = this.#tls === undefined ? request(options) : tlsRequest(options);
      const timer = setTimeout(
        () => call.destroy(new EngineError(`${path}: no response within ${this.#callTimeoutMs} ms`)),
        this.#callTimeoutMs,
      );
      call.on('error', (error) => {
        clearTimeout(timer);
        reject(
          error instanceof EngineError
            ? error
            : new EngineError(describeCallError(path, error, this.#address), 0, { cause: error }),
        );
      });
      call.once('response', (response) => {
        clearTimeout(timer);
        resolve({ call, response });
      });
      call.end(json === undefined ? undefined : JSON.stringify(json));
    });
  }
}

/** Describes why a call failed, with a remedy if access to the socket was denied. */
function describeCallError(path: string, error: NodeJS.ErrnoException, address: EngineAddress): string {
  if (error.code !== 'EACCES' || !('socketPath' in address)) return `${path}: ${error.message}`;
  const { socketPath } = address;
  const remedy = socketPath.includes('podman')
    ? 'run the agent as the same user as Podman (root for the system socket)'
    : 'run the agent as a member of the group that owns the socket (usually "docker")';
  return `permission denied for ${socketPath}; ${remedy}`;
}

function statusError(context: string, { statusCode = 0 }: IncomingMessage, body: string): EngineError {
  return new EngineError(`${context}: status ${statusCode} ${body.slice(0, 200).trim()}`, statusCode);
}

function tryParseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

function parseJson(text: string): unknown {
  const value = tryParseJson(text);
  if (value === undefined) throw new EngineError(`unexpected response: invalid JSON: ${text.slice(0, 80)}`);
  return value;
}

async function readBody(response: IncomingMessage): Promise<string> {
  const body = await readStreamWithLimit(response, BODY_BYTES_MAX).catch((error: Error) => {
    throw new EngineError(`the response is incomplete: ${error.message}`);
  });
  if (body === undefined) throw new EngineError(`the response is larger than ${BODY_BYTES_MAX} bytes`);
  return body.toString();
}

/** Passes each complete line to `onLine`. Resolves with the reason when the stream has ended. */
function readLines(response: IncomingMessage, onLine: (line: string) => void): Promise<string> {
  return new Promise((resolve) => {
    let rest = '';
    response.setEncoding('utf8');
    response.on('data', (chunk: string) => {
      const lines = (rest + chunk).split('\n');
      if (lines.some((line) => line.length > EVENT_CHARS_MAX)) {
        response.destroy(new Error(`received an event longer than ${EVENT_CHARS_MAX} characters`));
        return;
      }
      rest = lines.pop()!;
      for (const line of lines) if (line.trim() !== '') onLine(line);
    });
    response.on('error', (error) => resolve(error.message));
    response.on('close', () => resolve('the container engine closed the event stream'));
  });
}
