/** Idle containers on a user-specified Docker engine. */
import { request } from 'node:http';
import { text } from 'node:stream/consumers';
import { DockerEngine } from '../../lib/docker/engine.ts';

const FIRST_PORT = 20_000;

export class Containers {
  /** Start time of each container as reported by the engine, in Unix milliseconds, keyed by container name. */
  readonly startedAtMs = new Map<string, number>();
  readonly #socketPath: string;
  readonly #image: string;
  readonly #ids: string[] = [];
  readonly #engine: DockerEngine;
  readonly #closed = new AbortController();

  private constructor(socketPath: string, image: string) {
    this.#socketPath = socketPath;
    this.#image = image;
    this.#engine = new DockerEngine({ socketPath });
  }

  static async connect(socketPath: string, image: string): Promise<Containers> {
    const containers = new Containers(socketPath, image);
    await containers.#engine.events(
      { type: ['container'], event: ['start'] },
      undefined,
      ({ Actor, timeNano }) => containers.startedAtMs.set(Actor!.Attributes!.name!, timeNano! / 1e6),
      containers.#closed.signal,
    );
    return containers;
  }

  /**
   * Starts a container with one exposed port. Uses host networking, which starts fastest. Nothing listens on the port.
   */
  async start(name: string): Promise<void> {
    const created = await this.#call('POST', `/containers/create?name=${name}`, {
      Image: this.#image,
      Cmd: ['/bin/busybox', 'sleep', '86400'],
      Env: [`SERVICE_NAME=${name}`],
      ExposedPorts: { [`${FIRST_PORT + this.#ids.length}/tcp`]: {} },
      HostConfig: { NetworkMode: 'host' },
    });
    const { Id: id } = JSON.parse(created) as { Id: string };
    this.#ids.push(id);
    await this.#call('POST', `/containers/${id}/start`);
  }

  /** Removes the containers that this instance created. */
  async close(): Promise<void> {
    this.#closed.abort();
    this.#engine.close();
    await Promise.all(this.#ids.map((id) => this.#call('DELETE', `/containers/${id}?force=1`)));
  }

  #call(method: string, path: string, body?: object): Promise<string> {
    return new Promise((resolve, reject) => {
      const headers = { 'content-type': 'application/json' };
      request({ socketPath: this.#socketPath, method, path, headers }, (response) => {
        text(response).then((responseBody) => {
          if (response.statusCode! < 400) resolve(responseBody);
          else reject(new Error(`${method} ${path}: ${responseBody.trim()}`));
        }, reject);
      })
        .on('error', reject)
        .end(JSON.stringify(body));
    });
  }
}
