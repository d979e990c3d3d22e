/**
 * Test fixture: a real control plane with its controllers, a store with authentication enabled, and agents that use the
 * shipped permissions.
 */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'vitest';
import { ControlPlane } from '../../../../bench/kubernetes/control-plane.ts';
import { Client } from '../../../../client/etcd/client.ts';
import { decodeText } from '../../../../client/kv/key.ts';
import type { Instance } from '../../../../model/services/instance.ts';
import { rosterctl } from '../../../ctl/run-ctl.ts';
import type { TestProcess } from '../../../e2e/discovery/harness.ts';
import { KUBERNETES_DIRECTORY } from '../../../packaging/manifests.ts';
import { startRosterCommand } from '../../../packaging/roster-command.ts';
import { freePort } from '../../../support/ports.ts';
import { type RunningRoster, startRoster } from '../../../support/roster.ts';

export const CORE_API_PATH = '/api/v1/namespaces/default';
export const TTL_SECONDS = 10;

export class AgentProcess {
  readonly process: TestProcess;
  readonly url: string;

  constructor(actor: TestProcess, url: string) {
    this.process = actor;
    this.url = url;
  }

  /** Resolves with an empty string if the agent is not listening. */
  get(path: string): Promise<string> {
    return fetch(this.url + path).then(
      (response) => response.text(),
      () => '',
    );
  }

  async ready(): Promise<this> {
    await expect.poll(async () => `${await this.get('/ready')}${this.process.stderr}`).toMatch(/^ready/);
    return this;
  }

  async waitForLeadership(isLeader = true): Promise<void> {
    await expect
      .poll(() => this.get('/metrics'), { interval: 200 })
      .toContain(`_kubernetes_leader ${Number(isLeader)}\n`);
  }
}

export class KubernetesFixture {
  readonly directory = mkdtempSync(join(tmpdir(), 'roster-kubernetes-'));
  readonly processes: TestProcess[] = [];
  backend!: RunningRoster;
  store!: RunningRoster;
  controlPlane!: ControlPlane;
  client!: Client;
  token = '';
  kubeconfig = '';

  async start(): Promise<void> {
    this.backend = await startRoster();
    this.controlPlane = await ControlPlane.create(this.directory, this.backend.endpoint);
    await Promise.all([this.startControlPlane(), this.#startStore()]);
    await this.kubectl('create', 'namespace', 'roster');
    await this.kubectl('apply', '--filename', `${KUBERNETES_DIRECTORY}agent/rbac.yaml`);
    this.token = await this.kubectl('create', 'token', 'roster-agent', '--namespace', 'roster');
    this.kubeconfig = this.controlPlane.writeKubeconfig({ token: this.token });
    for (const n of [1, 2]) {
      await this.controlPlane.request('POST', '/api/v1/nodes', {
        metadata: { name: `n${n}`, labels: { 'topology.kubernetes.io/zone': `z${n}` } },
        status: { addresses: [{ type: 'InternalIP', address: `10.0.1.${n}` }] },
      });
    }
  }

  async startControlPlane(): Promise<void> {
    await this.controlPlane.start();
    await this.controlPlane.startControllers(['endpointslice', 'deployment', 'replicaset']);
  }

  async #startStore(): Promise<void> {
    this.store = await startRoster();
    for (const command of [
      'user add root:secret',
      'role add root',
      'user grant-role root root',
      'user add agent:secret --preset agent --node east --node west --node vm',
      'user add renderer:secret --preset renderer',
      'auth enable',
    ]) {
      expect(await rosterctl(['--endpoints', this.store.endpoint, ...command.split(' ')])).toMatchObject({ code: 0 });
    }
    this.client = new Client({ endpoints: [this.store.endpoint], user: 'root', password: 'secret' });
  }

  /** Stops all processes that a test started, and clears the store. */
  async reset(): Promise<void> {
    await Promise.all(this.processes.splice(0).map((actor) => actor.kill('SIGKILL')));
    await this.controlPlane.request('DELETE', `${CORE_API_PATH}/services?labelSelector=app`);
    await this.ctl('del', '--prefix', '/');
  }

  async stop(): Promise<void> {
    this.client?.close();
    await Promise.all([this.controlPlane?.stop(), this.store?.stop(), this.backend?.stop()]);
    rmSync(this.directory, { recursive: true, force: true });
  }

  async kubectl(...args: string[]): Promise<string> {
    const flags = ['--kubeconfig', this.controlPlane.adminConfig, '--cache-dir', join(this.directory, 'cache')];
    return (await promisify(execFile)('kubectl', [...flags, ...args])).stdout.trim();
  }

  ctl(...args: string[]): ReturnType<typeof rosterctl> {
    return rosterctl(['--endpoints', this.store.endpoint, '--user', 'root:secret', ...args]);
  }

  run(user: 'agent' | 'renderer', args: readonly string[]): TestProcess {
    const actor = startRosterCommand(args, { ETCDCTL_ENDPOINTS: this.store.endpoint, ETCDCTL_USER: `${user}:secret` });
    this.processes.push(actor);
    return actor;
  }

  /** Later flags override the defaults. */
  async launch(...flags: string[]): Promise<AgentProcess> {
    const listen = `127.0.0.1:${await freePort()}`;
    const source = ['--kubernetes', '--kubernetes-cluster=east', `--kubeconfig=${this.kubeconfig}`];
    const args = ['registrator', ...source, `--ttl=${TTL_SECONDS}`, `--listen=${listen}`, '--no-hold-probes', ...flags];
    return new AgentProcess(this.run('agent', args), `http://${listen}`);
  }

  async startAgent(...flags: string[]): Promise<AgentProcess> {
    return (await this.launch(...flags)).ready();
  }

  async addService(name: string, annotations: object = {}, spec: object = {}): Promise<void> {
    await this.controlPlane.request('POST', `${CORE_API_PATH}/services`, {
      metadata: { name, labels: { app: name }, annotations: { 'roster.register': 'true', ...annotations } },
      spec: { selector: { app: name }, ports: [{ port: 80, targetPort: 8080 }], ...spec },
    });
  }

  /** Adds the pod `<app>-<n>` at `10.244.0.<n>`. */
  async addPod(app: string, n: number, nodeName = 'n1'): Promise<void> {
    await this.controlPlane.request('POST', `${CORE_API_PATH}/pods`, {
      metadata: { name: `${app}-${n}`, labels: { app } },
      spec: { nodeName, containers: [{ name: 'app', image: 'none' }] },
    });
    await this.setPodStatus(`${app}-${n}`, `10.244.0.${n}`, true);
  }

  async setPodStatus(name: string, ip: string, isReady: boolean): Promise<void> {
    const conditions = [{ type: 'Ready', status: isReady ? 'True' : 'False' }];
    const status = { phase: 'Running', podIP: ip, podIPs: [{ ip }], conditions };
    await this.controlPlane.request('PATCH', `${CORE_API_PATH}/pods/${name}/status`, { status });
  }

  async removePod(name: string): Promise<void> {
    await this.controlPlane.request('DELETE', `${CORE_API_PATH}/pods/${name}?gracePeriodSeconds=0`);
  }

  async instances(service: string): Promise<Instance[]> {
    return (await this.client.getPrefix(`/catalog/${service}/`)).kvs.map(({ value }) => JSON.parse(decodeText(value)));
  }

  /** Waits until the service has exactly the expected instances, each formatted as `ip:port state`. */
  async waitForInstances(service: string, expected: readonly string[]): Promise<void> {
    const read = async () => (await this.instances(service)).map(({ ip, port, state }) => `${ip}:${port} ${state}`);
    await expect.poll(read).toEqual(expected);
  }

  /** Lists every instance key with its revision. The result changes whenever an instance is written or deleted. */
  async listRevisions(): Promise<string[]> {
    const lists = await Promise.all(['/catalog/', '/services/'].map((prefix) => this.client.getPrefix(prefix)));
    return lists.flatMap(({ kvs }) => kvs.map((kv) => `${kv.key}@${kv.mod_revision}`));
  }

  /** Takes a snapshot and resolves with a function that restores it. */
  async backUp(): Promise<() => Promise<void>> {
    const file = join(this.directory, 'snapshot');
    expect(await this.ctl('snapshot', 'save', file)).toMatchObject({ code: 0 });
    return async () => {
      await this.store.kill();
      rmSync(this.store.dataDir, { recursive: true });
      expect(await startRosterCommand(['snapshot', 'restore', file, '--data-dir', this.store.dataDir]).exited).toBe(0);
      await this.store.start();
    };
  }

  /** Waits long enough for any lease that is no longer being renewed to expire. */
  async waitForLeaseExpiry(): Promise<void> {
    const { ID } = await this.client.leaseGrant(TTL_SECONDS + 1);
    await expect.poll(async () => (await this.client.leaseTimeToLive(ID)).TTL, { interval: 250 }).toBe(-1);
  }
}
