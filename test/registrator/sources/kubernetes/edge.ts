/** Runs nginx and the renderer as configured in the guide, plus a fake kubelet whose pods are HTTP servers. */
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, readlinkSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import { join } from 'node:path';
import type { PodList } from 'kubernetes-types/core/v1.js';
import { expect, type TestContext } from 'vitest';
import { readPage } from '../../../docs/pages.ts';
import { TestProcess } from '../../../e2e/discovery/harness.ts';
import { requirePeers } from '../../../support/peers.ts';
import { freePort } from '../../../support/ports.ts';
import { CORE_API_PATH, type KubernetesFixture } from './fixture.ts';

export function readGuideBlock(language: string): string {
  return new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\`$`, 'ms').exec(readPage('docs/kubernetes.md'))![1]!;
}

/** EndpointSlices reject loopback addresses, so pods need a range in the test's own network namespace. */
export function addPodNetwork(context: TestContext): void {
  const { ip } = requirePeers(context, 'ip');
  const change = (verb: string) =>
    spawnSync(ip, ['route', verb, 'local', '10.245.0.0/24', 'dev', 'lo', 'src', '127.0.0.1']);
  const isPrivate =
    process.getuid?.() === 0 && readlinkSync('/proc/self/ns/net') !== readlinkSync(`/proc/${process.ppid}/ns/net`);
  if (!isPrivate) context.skip('pod addresses need root and a network namespace');
  expect(change('add').status).toBe(0);
  context.onTestFinished(() => void change('del'));
}

export class EdgeProxy {
  readonly #fixture: KubernetesFixture;
  readonly #config: string;
  readonly #pods = new Map<string, { ip: string; server: Server }>();
  #nginx: TestProcess | undefined;
  #podsStarted = 0;
  port = 0;

  constructor(fixture: KubernetesFixture) {
    this.#fixture = fixture;
    this.#config = join(fixture.directory, 'nginx.conf');
  }

  async start(nginx: string, service: string): Promise<void> {
    const { directory } = this.#fixture;
    this.port = await freePort();
    // Disable retries, which would hide dead pods. /upstreams lists the upstreams that the running workers use.
    const template = readGuideBlock('go')
      .replace('http {', 'http { access_log off;')
      .replaceAll('error_page 502 504 = @retry;', '')
      .replace(
        'listen 80;',
        `listen 127.0.0.1:${this.port}; location /upstreams { return 200 '{{range service "web"}}{{.Endpoint}} {{end}}'; }`,
      )
      .replaceAll('"web"', `"${service}"`);
    writeFileSync(this.#config, 'events {}');
    this.#nginx = new TestProcess(nginx, [
      '-p',
      directory,
      '-e',
      'stderr',
      '-c',
      this.#config,
      '-g',
      'daemon off; pid nginx.pid;',
    ]);
    await expect.poll(() => this.#listWorkers()).toHaveLength(1);
    for (const name of ['conf.d', 'templates']) mkdirSync(join(directory, name), { recursive: true });
    writeFileSync(join(directory, 'templates/nginx.tmpl'), template);
    writeFileSync(
      join(directory, 'conf.d/nginx.toml'),
      `[template]\nsrc = "nginx.tmpl"\ndest = "${this.#config}"\nreload_cmd = "kill -HUP ${this.#nginx.child.pid}"\n`,
    );
    this.#fixture.run('renderer', ['confd', '--watch', '--confdir', directory]);
  }

  async stop(): Promise<void> {
    await this.#nginx?.kill('SIGTERM');
    for (const { server } of this.#pods.values()) server.close();
  }

  /** Changes with every reload. */
  get generation(): string {
    return this.#listWorkers().join();
  }

  /** Lists the active upstreams. Resolves with undefined during a reload. */
  async listUpstreams(): Promise<string[] | undefined> {
    const request = fetch(`http://127.0.0.1:${this.port}/upstreams`, { headers: { connection: 'close' } });
    const text = await request.then(
      (response) => response.text(),
      () => undefined,
    );
    return this.#listWorkers().length === 1 ? text?.split(' ').filter(Boolean) : undefined;
  }

  /**
   * Starts new pods, and stops terminating pods once nginx has dropped them, as a preStop hook would allow. Resolves
   * with the images of all pods.
   */
  async syncPods(app: string): Promise<string[]> {
    const { items }: PodList = JSON.parse(
      await this.#fixture.controlPlane.request('GET', `${CORE_API_PATH}/pods?labelSelector=app=${app}`),
    );
    const upstreams = await this.listUpstreams();
    for (const { metadata } of items) {
      const name = metadata!.name!;
      const pod = this.#pods.get(name);
      if (pod === undefined) await this.#startPod(name);
      else if (metadata!.deletionTimestamp && upstreams?.includes(`${pod.ip}:8080`) === false) {
        pod.server.close().closeAllConnections();
        await this.#fixture.removePod(name);
      }
    }
    return items.map(({ spec }) => spec!.containers[0]!.image!);
  }

  async #startPod(name: string): Promise<void> {
    const ip = `10.245.0.${++this.#podsStarted}`;
    const server = createServer((_request, response) => void response.end('ok'));
    this.#pods.set(name, { ip, server });
    await this.#fixture.setPodStatus(name, ip, false);
    await once(server.listen(8080, ip), 'listening');
    await this.#fixture.setPodStatus(name, ip, true);
  }

  #listWorkers(): string[] {
    const { pid } = this.#nginx!.child;
    return readFileSync(`/proc/${pid}/task/${pid}/children`, 'latin1').split(' ').filter(Boolean);
  }
}
