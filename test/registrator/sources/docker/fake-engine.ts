/** A fake Docker engine on a Unix socket. It serves the calls that the agent makes and injects faults on demand. */
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ContainerInspect, EngineEvent } from '../../../../lib/docker/engine.ts';

export class FakeEngine {
  readonly containers = new Map<string, ContainerInspect>();
  readonly requests: string[] = [];
  /** The events that can be replayed. */
  readonly history: EngineEvent[] = [];
  /** Swarm manager responses by path. Undefined if the node is not a manager. */
  swarm: Record<'/services' | '/tasks' | '/networks', object[]> | undefined;
  /** Whether to behave like Podman, whose container list omits health status and stopping containers. */
  isPodman = false;
  /** Whether to drop events. */
  dropsEvents = false;
  /** If nonzero, the HTTP status of every response except pings. */
  failStatus = 0;
  /** Returns the delay for an inspection, in milliseconds. Called once per inspection. */
  inspectDelayMs: (id: string) => number = () => 0;
  /** Whether a delayed inspection returns the state from before the delay, like a slow daemon. */
  staleInspections = false;
  concurrentInspectionsMax = 0;
  inspectionsCompleted = 0;
  #activeInspections = 0;
  readonly #server = createServer((request, response) => void this.#serve(request.url ?? '', response));
  readonly #streams = new Set<ServerResponse>();
  readonly #sockets = new Set<Socket>();
  #directory = '';
  #clockNano = BigInt(Date.now()) * 1_000_000n;
  #nextPort = 32_768;

  constructor() {
    this.#server.on('connection', (socket) => {
      this.#sockets.add(socket);
      socket.on('close', () => this.#sockets.delete(socket));
    });
  }

  get socketPath(): string {
    return join(this.#directory, 'docker.sock');
  }

  get streamCount(): number {
    return this.#streams.size;
  }

  async open(): Promise<void> {
    this.#directory ||= await mkdtemp(join(tmpdir(), 'roster-engine-'));
    await new Promise<void>((resolve) => this.#server.listen(this.socketPath, resolve));
  }

  /** Closes all connections and stops listening. */
  async stopListening(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    for (const socket of this.#sockets) socket.destroy();
    await closed;
  }

  async close(): Promise<void> {
    if (this.#server.listening) await this.stopListening();
    await rm(this.#directory, { recursive: true, force: true });
  }

  endStreams(): void {
    for (const stream of this.#streams) stream.end();
    this.#streams.clear();
  }

  /** Closes every event stream in the middle of an event. */
  breakStreams(): void {
    for (const stream of this.#streams) {
      stream.write('{"Type":"container","Act');
      stream.socket?.destroy();
    }
    this.#streams.clear();
  }

  /** Starts or restarts a container with a single, newly allocated published port. Returns the host port. */
  start(id: string, overrides: Partial<ContainerInspect> = {}): number {
    const port = this.#nextPort++;
    const [seconds, nanos] = [this.#tick() / 1_000_000_000n, this.#clockNano % 1_000_000_000n];
    const startedAt = `${new Date(Number(seconds) * 1000).toISOString().slice(0, 19)}.${String(nanos).padStart(9, '0')}Z`;
    this.containers.set(id, {
      Id: id,
      Name: `/${id}`,
      Config: { Image: 'web:1' },
      HostConfig: { NetworkMode: 'default' },
      NetworkSettings: { Ports: { '80/tcp': [{ HostIp: '0.0.0.0', HostPort: String(port) }] }, Networks: {} },
      ...overrides,
      State: { Running: true, StartedAt: startedAt, ...overrides.State },
    });
    this.emit(id, 'start');
    return port;
  }

  /** Stops a container. It is not removed, as if it had been run without `--rm`. */
  die(id: string, exitCode = 0): void {
    const container = this.containers.get(id)!;
    container.State = { ...container.State, Running: false, ExitCode: exitCode };
    container.NetworkSettings = { Ports: {}, Networks: {} };
    this.emit(id, 'die', { exitCode: String(exitCode) });
  }

  /** Starts stopping a container the way Podman does, with no event until the container has exited. */
  beginStop(id: string): void {
    Object.assign(this.containers.get(id)!.State, { Running: false, Status: 'stopping' });
  }

  destroy(id: string): void {
    this.containers.delete(id);
    this.emit(id, 'destroy');
  }

  emit(id: string, action: string, attributes: Record<string, string> = {}): void {
    this.send({
      Type: 'container',
      Action: action,
      Actor: { ID: id, Attributes: attributes },
      timeNano: Number(this.#tick()),
    });
  }

  send(event: EngineEvent): void {
    this.history.push(event);
    if (this.dropsEvents) return;
    // Send the line in two parts, because real lines may arrive in several chunks.
    const line = `${JSON.stringify(event)}\n`;
    for (const stream of this.#streams) {
      stream.write(line.slice(0, 20));
      stream.write(line.slice(20));
    }
  }

  /** Advances the clock by 1 ms per call, because JSON numbers cannot distinguish timestamps less than 256 ns apart. */
  #tick(): bigint {
    this.#clockNano += 1_000_000n;
    return this.#clockNano;
  }

  async #serve(url: string, response: ServerResponse): Promise<void> {
    this.requests.push(url);
    if (url === '/_ping') {
      const podmanHeaders = this.isPodman ? { 'libpod-api-version': '4.3.1' } : {};
      response.writeHead(200, { 'api-version': '1.41', ...podmanHeaders }).end('OK');
      return;
    }
    if (this.failStatus !== 0) {
      response.writeHead(this.failStatus).end('{"message":"as asked"}');
      return;
    }
    const path = url.replace(/^\/v1\.41/, '').replace(/\?.*/, '');
    const query = new URLSearchParams(url.split('?')[1]);
    if (path === '/events' && query.has('until')) {
      const events = this.history.filter(({ Actor }) =>
        JSON.parse(query.get('filters')!).container.includes(Actor?.ID),
      );
      response.end(events.map((event) => `${JSON.stringify(event)}\n`).join(''));
    } else if (path === '/events') {
      response.writeHead(200, { 'content-type': 'application/json' }).flushHeaders();
      this.#streams.add(response);
      response.on('close', () => this.#streams.delete(response));
    } else if (path === '/containers/json') sendJson(response, this.#listContainers());
    else if (this.swarm !== undefined && path in this.swarm) sendJson(response, this.swarm[path as '/services']);
    else if (path === '/services') response.writeHead(503).end('{"message":"This node is not a swarm manager."}');
    else await this.#inspect(path.split('/')[2] ?? '', response);
  }

  #listContainers(): object[] {
    const running = [...this.containers.values()].filter(({ State }) => State.Running);
    return running.map((container) => ({
      Id: container.Id,
      Names: [container.Name],
      Labels: container.Config.Labels,
      State: container.State.Paused ? 'paused' : 'running',
      Status: `Up 3 minutes${container.State.Health?.Status && !this.isPodman ? ` (${container.State.Health.Status})` : ''}`,
      Ports: Object.entries(container.NetworkSettings?.Ports ?? {}).flatMap(([name, bindings]) =>
        (bindings ?? []).map(({ HostIp, HostPort }) => ({
          IP: HostIp,
          PublicPort: Number(HostPort),
          PrivatePort: Number.parseInt(name, 10),
          Type: 'tcp',
        })),
      ),
    }));
  }

  async #inspect(id: string, response: ServerResponse): Promise<void> {
    const snapshot = structuredClone(this.containers.get(id));
    const delayMs = this.inspectDelayMs(id);
    this.concurrentInspectionsMax = Math.max(this.concurrentInspectionsMax, ++this.#activeInspections);
    if (delayMs > 0) await new Promise((resolve) => setTimeout(resolve, delayMs));
    this.#activeInspections--;
    this.inspectionsCompleted++;
    const container = this.staleInspections ? snapshot : this.containers.get(id);
    if (container === undefined) response.writeHead(404).end('{"message":"No such container"}');
    else sendJson(response, container);
  }
}

function sendJson(response: ServerResponse, body: object): void {
  response.writeHead(200, { 'content-type': 'application/json' }).end(JSON.stringify(body));
}
