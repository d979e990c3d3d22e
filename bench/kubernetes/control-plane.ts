/** A real kube-apiserver on loopback, for the benchmark and the tests. The Kubernetes binaries must be on the PATH. */
import { type ChildProcess, spawn } from 'node:child_process';
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import https from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { sleep } from '../../lib/async/wait.ts';
import { findFreePort } from '../../lib/net/free-port.ts';

const START_TIMEOUT_MS = 180_000;
const LOG_CHARS_MAX = 4_000;

export class ControlPlane {
  readonly port: number;
  readonly caFile: string;
  readonly adminConfig: string;
  readonly #directory: string;
  readonly #store: string;
  readonly #token = randomUUID();
  readonly #agent = new https.Agent({ keepAlive: true });
  readonly #children = new Set<ChildProcess>();
  readonly #killAll = (): void => {
    for (const child of this.#children) child.kill('SIGKILL');
  };
  #log = '';

  /**
   * `store` is a `host:port` that several control planes can share. The caller is responsible for removing `directory`.
   */
  static async create(directory: string, store: string): Promise<ControlPlane> {
    return new ControlPlane(directory, store, await findFreePort());
  }

  private constructor(directory: string, store: string, port: number) {
    this.#directory = directory;
    this.#store = store;
    this.port = port;
    this.caFile = join(directory, 'apiserver.crt');
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    writeFileSync(join(directory, 'accounts.key'), privateKey.export({ type: 'sec1', format: 'pem' }));
    writeFileSync(join(directory, 'tokens.csv'), `${this.#token},admin,1,system:masters\n`);
    this.adminConfig = this.writeKubeconfig({ token: this.#token });
  }

  /** Resolves when the API server is ready. The port and data persist across {@link stop}. */
  async start(flags: readonly string[] = []): Promise<void> {
    process.once('exit', this.#killAll);
    const server = await this.#spawn('kube-apiserver', [
      `--etcd-servers=http://${this.#store}`,
      `--etcd-prefix=/registry-${this.port}`,
      '--bind-address=127.0.0.1',
      '--advertise-address=127.0.0.1',
      `--secure-port=${this.port}`,
      `--cert-dir=${this.#directory}`,
      '--endpoint-reconciler-type=none',
      '--service-cluster-ip-range=10.96.0.0/16',
      '--service-account-issuer=https://test.invalid',
      '--service-account-key-file=accounts.key',
      '--service-account-signing-key-file=accounts.key',
      '--token-auth-file=tokens.csv',
      '--authorization-mode=RBAC',
      '--disable-admission-plugins=ServiceAccount',
      ...flags,
    ]);
    const deadlineMs = performance.now() + START_TIMEOUT_MS;
    while ((await this.request('GET', '/readyz').catch(() => '')) !== 'ok') {
      if (server.exitCode !== null || performance.now() > deadlineMs) {
        throw new Error(`kube-apiserver did not start:\n${this.#log}`);
      }
      await sleep(250);
    }
  }

  async startControllers(names: readonly string[]): Promise<void> {
    await this.#spawn('kube-controller-manager', [
      `--kubeconfig=${this.adminConfig}`,
      '--secure-port=0',
      '--leader-elect=false',
      '--kube-api-qps=200',
      `--controllers=${names.map((name) => `${name}-controller`).join(',')}`,
    ]);
  }

  async stop(): Promise<void> {
    const exits = [...this.#children].map((child) => once(child, 'exit'));
    this.#killAll();
    this.#agent.destroy();
    process.off('exit', this.#killAll);
    await Promise.all(exits);
  }

  /** Returns the path of the new file. */
  writeKubeconfig(user: object, endpoint = `127.0.0.1:${this.port}`): string {
    const path = join(this.#directory, `kubeconfig-${randomUUID()}`);
    const config = {
      apiVersion: 'v1',
      kind: 'Config',
      'current-context': 'local',
      contexts: [{ name: 'local', context: { cluster: 'local', user: 'local' } }],
      clusters: [{ name: 'local', cluster: { server: `https://${endpoint}`, 'certificate-authority': this.caFile } }],
      users: [{ name: 'local', user }],
    };
    writeFileSync(path, JSON.stringify(config));
    return path;
  }

  /** Sends a request as the cluster admin. PATCH requests use JSON merge patch. */
  async request(method: string, path: string, body?: object): Promise<string> {
    const type = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json';
    const headers = { authorization: `Bearer ${this.#token}`, 'content-type': type };
    const options = { method, headers, agent: this.#agent, ca: readFileSync(this.caFile) };
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const request = https.request(`https://127.0.0.1:${this.port}${path}`, options, resolve);
      request.on('error', reject).end(body && JSON.stringify(body));
    });
    const content = await text(response);
    if (response.statusCode! >= 300) throw new Error(`${method} ${path}: ${content}`);
    return content;
  }

  async #spawn(program: string, args: readonly string[]): Promise<ChildProcess> {
    const child = spawn(program, args, { cwd: this.#directory, stdio: ['ignore', 'ignore', 'pipe'] });
    await once(child, 'spawn');
    this.#children.add(child);
    child.once('exit', () => this.#children.delete(child));
    child.stderr.on('data', (chunk) => {
      this.#log = `${this.#log}${chunk}`.slice(-LOG_CHARS_MAX);
    });
    return child;
  }
}
