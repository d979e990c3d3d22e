/**
 * Every test that needs a real API server lives here, because the server is expensive to start. `consul-k8s#N` refers
 * to an upstream bug report.
 */
import { Resolver } from 'node:dns/promises';
import { copyFileSync, mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { ControlPlane } from '../../../../bench/kubernetes/control-plane.ts';
import { startTraffic } from '../../../../bench/outages/traffic.ts';
import { MARKERS_PREFIX, WRITERS_PREFIX } from '../../../../model/services/hold-marker.ts';
import { runRegistrator } from '../../../../registrator/cli/cli.ts';
import { followPage, formatWaitLoop } from '../../../docs/pages.ts';
import { TestProcess } from '../../../e2e/discovery/harness.ts';
import { findManifest, KUBERNETES_DIRECTORY, readManifests } from '../../../packaging/manifests.ts';
import { startFaultProxy } from '../../../support/fault-proxy.ts';
import { requireNamespaces } from '../../../support/namespaces.ts';
import { findPeer, requirePeers } from '../../../support/peers.ts';
import { freePort } from '../../../support/ports.ts';
import { rosterMain } from '../../../support/roster.ts';
import { SOAK_ONLY } from '../../../support/tier.ts';
import { addPodNetwork, EdgeProxy, readGuideBlock } from './edge.ts';
import { startExpiringProxy } from './expiring-proxy.ts';
import { AgentProcess, CORE_API_PATH, KubernetesFixture } from './fixture.ts';

const formatHealthyPods = (...pods: number[]): string[] => pods.map((n) => `10.244.0.${n}:8080 up`);

describe.skipIf(!findPeer('kube-apiserver') || !findPeer('kubectl'))('with a real Kubernetes API server', () => {
  let fixture: KubernetesFixture;
  beforeAll(() => {
    fixture = new KubernetesFixture();
    return fixture.start();
  });
  afterEach(() => fixture.reset());
  afterAll(() => fixture.stop());

  async function deploy(app: string, ...pods: number[]): Promise<void> {
    await fixture.addService(app);
    for (const n of pods) await fixture.addPod(app, n);
  }

  function startVm(service: string, ...flags: string[]): void {
    const files = mkdtempSync(join(fixture.directory, 'services-'));
    writeFileSync(join(files, 'a.toml'), `[[service]]\nname = "${service}"\nport = 80\n`);
    fixture.run('agent', [
      'registrator',
      '--no-docker',
      '--hostname=vm',
      '--ip=10.0.0.7',
      '--no-hold-probes',
      `--files=${files}`,
      ...flags,
    ]);
  }

  async function explain(service: string, kubeconfig = fixture.kubeconfig, ...flags: string[]): Promise<string> {
    let output = '';
    const write = (text: string): void => {
      output += text;
    };
    const args = ['explain', '--kubernetes', '--kubeconfig', kubeconfig, ...flags, service];
    return `${await runRegistrator(args, { env: {}, write, writeError: write })} ${output}`;
  }

  const explainAs = (user: string, service: string, kubeconfig?: string) =>
    explain(
      service,
      kubeconfig,
      '--kubernetes-cluster=east',
      `--endpoints=${fixture.store.endpoint}`,
      `--user=${user}:secret`,
    );

  it('runs the commands in the guide', async () => {
    await fixture.addService('web', { 'roster.register': undefined });
    await fixture.addPod('web', 1);
    await followPage('docs/kubernetes.md', {
      env: { KUBECONFIG: fixture.controlPlane.adminConfig, KUBECACHEDIR: join(fixture.directory, 'cache') },
      replace: {
        'packaging/kubernetes/': KUBERNETES_DIRECTORY,
        // The namespace already exists. This label makes kubectl warn about insecure pods.
        'create namespace roster': 'label namespace roster pod-security.kubernetes.io/warn=restricted',
        'kubectl apply': 'kubectl apply --warnings-as-errors',
      },
      steps: {
        'kubectl create': {
          before: 'roster tls ca && roster tls client agent',
          after: `for name in $(grep -o '[a-z]*\\.pem' packaging/kubernetes/agent/kustomization.yaml); do test -f tls/agent/$name; done`,
          expectedOutput: /deployment.apps\/roster-agent created/,
        },
        'kubectl annotate': {
          before: `unset ETCDCTL_ENDPOINTS; ${formatWaitLoop('kubectl get endpointslices | grep 10.244.0.1')}`,
        },
      },
    });
  });

  it('tracks readiness, termination, annotations and drains', async () => {
    await fixture.addService('shop', { 'roster.tags': 'blue', 'roster.weight': '3' });
    await fixture.addPod('shop', 1);
    await fixture.addPod('shop', 2, 'n2');
    const agent = await fixture.startAgent();
    await fixture.waitForInstances('shop', formatHealthyPods(1, 2));
    expect((await fixture.instances('shop'))[1]).toMatchObject({
      id: 'east:default.shop.shop-2:80',
      node: 'n2',
      weight: 3,
      tags: ['blue'],
      attrs: { zone: 'z2', cluster: 'east', namespace: 'default' },
    });
    const valid = await fixture.listRevisions();
    for (const [name, typo, value] of [
      ['weight', 'O', '3'],
      ['address', 'NodePort', 'pod'],
      ['register', 'ture', 'true'],
    ]) {
      await fixture.kubectl('annotate', '--overwrite', 'service', 'shop', `roster.${name}=${typo}`);
      await expect.poll(() => agent.get('/ready')).toContain('invalid service definitions: 1');
      await fixture.kubectl('annotate', '--overwrite', 'service', 'shop', `roster.${name}=${value}`);
      await expect.poll(() => agent.get('/ready')).toBe('ready\n');
    }
    expect(await fixture.listRevisions()).toEqual(valid);
    await expect.poll(() => fixture.ctl('failing')).toMatchObject({ code: 0 });
    expect(await fixture.ctl('service', 'drain', 'shop', '--node', 'n2')).toMatchObject({ code: 0 });
    await fixture.waitForInstances('shop', [...formatHealthyPods(1), '10.244.0.2:8080 draining']);
    await fixture.ctl('service', 'resume', 'shop', '--node', 'n2');
    await fixture.setPodStatus('shop-2', '10.244.0.2', false);
    await fixture.controlPlane.request('DELETE', `${CORE_API_PATH}/pods/shop-1`);
    await fixture.waitForInstances('shop', ['10.244.0.1:8080 draining', '10.244.0.2:8080 failing']);
    await expect.poll(async () => (await fixture.ctl('failing', 'shop')).stdout).toMatch(/on n2.*not ready/s);
    expect((await fetch(`${agent.url}/services/shop/x/maintenance`, { method: 'PUT' })).status).toBe(409);
    await fixture.kubectl('annotate', 'service', 'shop', 'roster.register-');
    await fixture.waitForInstances('shop', []);
    expect(agent.process.stderr).not.toMatch(/permission denied|forbidden/);
  });

  it('stays ready if its user lacks permission for a Service', async () => {
    await fixture.ctl(...'user add scoped:secret --preset agent --node east --service ours'.split(' '));
    await deploy('ours', 1);
    await deploy('theirs', 2);
    await expect.poll(() => explainAs('scoped', 'ours')).toMatch(/^1 .*no agent is the leader of cluster "east"/s);
    await (await fixture.startAgent('--ttl=600')).process.kill('SIGTERM');
    const agent = await fixture.startAgent('--user=scoped:secret', '--ttl=600');
    const warning = /^ready\nwarning: permission denied for service theirs/;
    await expect.poll(() => agent.get('/ready')).toMatch(warning);
    expect(await explainAs('scoped', 'ours')).toMatch(/^0 .*is registered as ours/s);
    expect(await explainAs('scoped', 'theirs')).toMatch(/^1 .*permission denied for service theirs/s);
    await fixture.removePod('ours-1');
    await fixture.waitForInstances('ours', []);
    await agent.process.kill('SIGTERM');
    expect(await (await fixture.startAgent('--user=scoped:secret')).get('/ready')).toMatch(warning);
  });

  it('selects instances by cluster and node, even after they expire, and warns about renames', async () => {
    await deploy('blog', 1);
    await fixture.addPod('blog', 2, 'n2');
    const east = await fixture.startAgent('--ttl=3');
    await fixture.waitForInstances('blog', formatHealthyPods(1, 2));
    const select = async (...command: string[]) =>
      JSON.parse((await fixture.ctl(...command, '-w', 'json')).stdout).instances.map(({ id }: { id: string }) => id);
    expect(await select('node', 'drain', 'east', '--force')).toHaveLength(2);
    const west = await fixture.startAgent('--kubernetes-cluster=west');
    await expect.poll(() => west.process.stderr).toContain('this cluster was registered under another name');
    expect(east.process.stderr).not.toContain('another name');
    expect((await fixture.ctl('node', 'drain', 'n1')).stderr).toContain('specify one of east/n1 and west/n1');
    expect(await select('node', 'resume', 'east')).toHaveLength(2);
    await expect.poll(async () => (await fixture.client.getPrefix(MARKERS_PREFIX)).kvs).toHaveLength(4);
    await east.process.kill('SIGKILL');
    await fixture.waitForInstances('blog', formatHealthyPods(1, 2));
    expect(await select('service', 'drain', 'blog', '--node', 'east/n2')).toEqual(['east:default.blog.blog-2:80']);

    const ports = [80, 9100].map((port) => ({ name: `p${port}`, port, targetPort: port + 8_000 }));
    await fixture.controlPlane.request('PATCH', `${CORE_API_PATH}/services/blog`, { spec: { ports } });
    await expect.poll(() => west.process.stderr).toContain('now registered under other names');
  });

  it('forgets a dead replica that has been replaced', SOAK_ONLY, async () => {
    const start = () => fixture.startAgent('--ttl=3');
    const [first] = [await start(), await start(), await start()];
    const readNodes = async () => JSON.parse((await fixture.ctl('node', 'list', '-w', 'json')).stdout);
    await expect.poll(readNodes).toMatchObject([{ processes: [{}, {}, {}] }]);
    await first.process.kill('SIGKILL');
    await expect.poll(readNodes, { interval: 500 }).toMatchObject([{ state: 'alive', processes: [{}, {}] }]);
  });

  it('registers node ports and load balancers, and explains omissions', async () => {
    const ports = [
      { name: 'a', port: 80, nodePort: 30080 },
      { name: 'b', port: 443 },
    ];
    await fixture.addService('edge', { 'roster.443.address': 'load-balancer' }, { type: 'LoadBalancer', ports });
    for (const n of [1, 2]) await fixture.addPod('edge', n, 'n2');
    await fixture.startAgent('--kubernetes-address=node-port');
    await fixture.waitForInstances('edge-80', ['10.0.1.2:30080 up']);
    expect(await explain('edge')).toContain('443/tcp is not registered: its load balancer has no address yet');
    const status = { loadBalancer: { ingress: [{ ip: '10.0.2.1' }] } };
    await fixture.controlPlane.request('PATCH', `${CORE_API_PATH}/services/edge/status`, { status });
    await fixture.waitForInstances('edge-443', ['10.0.2.1:443 up']);
    expect(await explain('default/kubernetes')).toMatch(/^1 .* lacks the annotation roster.register/);
    expect(await explain('other/edge')).toBe('2 error: Service "other/edge" not found\n');
    expect(await explain('edge', fixture.controlPlane.writeKubeconfig({ token: 'wrong' }))).toMatch(
      /^2 .*401 Unauthorized/,
    );
  });

  it("runs the Deployment's command with a service account whose token is rotated", async (context) => {
    requireNamespaces(context, 'mount');
    const run = mkdtempSync(join(fixture.directory, 'run-'));
    const account = join(run, 'secrets/kubernetes.io/serviceaccount');
    mkdirSync(account, { recursive: true });
    copyFileSync(fixture.controlPlane.caFile, join(account, 'ca.crt'));
    writeFileSync(join(account, 'token'), 'expired');
    const listen = `127.0.0.1:${await freePort()}`;
    const [container] = findManifest(readManifests('agent/deployment.yaml'), 'Deployment', 'roster-agent').spec.template
      .spec.containers;
    const args = container!.args.map((arg) => arg.replace('$(CLUSTER_NAME)', 'east').replace('0.0.0.0:9090', listen));
    const mounted = ['--mount', 'sh', '-c', 'mount -n --bind "$0" /var/run && exec "$@"', run];
    const actor = new TestProcess('unshare', [...mounted, process.execPath, rosterMain, ...args], {
      KUBECONFIG: '',
      KUBERNETES_SERVICE_HOST: '127.0.0.1',
      KUBERNETES_SERVICE_PORT: String(fixture.controlPlane.port),
      ETCDCTL_ENDPOINTS: fixture.store.endpoint,
      ETCDCTL_USER: 'agent:secret',
    });
    fixture.processes.push(actor);
    const agent = new AgentProcess(actor, `http://${listen}`);
    await expect.poll(() => agent.get('/ready')).toMatch(/^no replica can lead.*401 Unauthorized/);
    writeFileSync(join(account, 'token'), fixture.token);
    await agent.ready();
  });

  it('keeps instances across a restart, and neither keeps nor holds deleted pods (consul-k8s#280, #319, #4714)', async () => {
    await deploy('cart', 1, 2, 3);
    const agent = await fixture.startAgent('--ttl=600');
    await fixture.waitForInstances('cart', formatHealthyPods(1, 2, 3));
    const kept = (await fixture.listRevisions()).filter((key) => key.includes('cart-1'));
    await agent.process.kill('SIGTERM');
    expect(await agent.process.exited).toBe(0);
    for (const name of ['cart-2', 'cart-3']) await fixture.removePod(name);
    await expect.poll(() => explain('cart')).not.toMatch(/cart-[23]/);
    const { revision } = await fixture.client.getPrefix('/catalog/');
    await fixture.startAgent('--ttl=600');
    expect(await fixture.listRevisions()).toEqual(kept);
    // The marker must be deleted first, because a reader holds any instance that disappears before its marker.
    for await (const item of fixture.client.watch('/catalog/', { prefix: true, start_revision: revision + 1 })) {
      if (item.kind !== 'events') continue;
      const key = `${MARKERS_PREFIX}cart/east:default.cart.cart-2:80`;
      expect((await fixture.client.range({ key, revision: item.events[0]!.kv.mod_revision })).kvs).toEqual([]);
      break;
    }
  });

  it("applies changes without polling, and lets a dead agent's instances expire (consul-k8s#102, #404)", async () => {
    await deploy('mail', 1);
    const proxy = await startExpiringProxy(fixture);
    const agent = await fixture.startAgent('--ttl=3', `--kubeconfig=${proxy.kubeconfig}`);
    proxy.blockLists();
    await fixture.addPod('mail', 2);
    await fixture.waitForInstances('mail', formatHealthyPods(1, 2));
    await agent.process.kill('SIGKILL');
    await fixture.waitForInstances('mail', []);
  });

  it('replaces a frozen leader, which changes nothing when it resumes (consul-k8s#1815)', async () => {
    await deploy('auth', 1, 2);
    const first = await fixture.startAgent();
    const second = await fixture.startAgent();
    await fixture.waitForInstances('auth', formatHealthyPods(1, 2));
    first.process.child.kill('SIGSTOP');
    await fixture.removePod('auth-2');
    await fixture.addPod('auth', 3);
    await fixture.waitForInstances('auth', formatHealthyPods(1, 3));
    const revisions = await fixture.listRevisions();
    first.process.child.kill('SIGCONT');
    await first.waitForLeadership(false);
    await second.process.kill('SIGTERM');
    await first.waitForLeadership();
    await fixture.addPod('auth', 4);
    await fixture.waitForInstances('auth', formatHealthyPods(1, 3, 4));
    expect(await fixture.listRevisions()).toEqual(expect.arrayContaining(revisions));
  });

  it('reports a hung connection as stale, and yields to an up-to-date replica', {
    ...SOAK_ONLY,
  }, async () => {
    await deploy('pay', 1);
    const proxy = await startFaultProxy(`127.0.0.1:${fixture.controlPlane.port}`);
    onTestFinished(() => proxy.close());
    const first = await fixture.startAgent(
      `--kubeconfig=${fixture.controlPlane.writeKubeconfig({ token: fixture.token }, proxy.endpoint)}`,
    );
    const second = await fixture.startAgent();
    const restore = await fixture.backUp();
    proxy.silent = true;
    await fixture.kubectl('annotate', 'service', 'pay', 'roster.weight=0');
    await expect.poll(() => first.get('/health'), { interval: 250 }).toContain('kubernetes is stale');
    expect(await first.get('/metrics')).toContain('roster_reader_stale{reader="kubernetes"} 1');
    await expect.poll(() => fixture.instances('pay')).toMatchObject([{ weight: 0 }]);
    // A change that affects no hold marker must still update the writer record, which replicas use to check that their
    // copy is current.
    const readWriter = async () => (await fixture.client.getPrefix(WRITERS_PREFIX)).kvs.map((kv) => kv.mod_revision);
    await fixture.kubectl('annotate', 'service', 'pay', 'roster.tags=blue');
    await expect.poll(() => fixture.instances('pay')).toMatchObject([{ tags: ['blue'] }]);
    const [tagged] = (await fixture.client.getPrefix('/catalog/pay/')).kvs;
    await expect.poll(async () => Math.max(...(await readWriter()))).toBeGreaterThan(tagged!.mod_revision);
    await expect
      .poll(async () => (await fixture.ctl('node', 'list')).stdout, { interval: 500 })
      .toContain('kubernetes stale');
    const revisions = await fixture.listRevisions();
    await second.process.kill('SIGTERM');
    await fixture.waitForLeaseExpiry();
    expect(await fixture.listRevisions(), 'the outdated replica must not resume').toEqual(revisions);
    expect(await first.get('/ready')).toContain('no replica can lead');
    await restore();
    await fixture.waitForLeaseExpiry();
    expect(await first.get('/ready'), 'nor if a restore names it as the leader').toContain('no replica can lead');
    proxy.silent = false;
    proxy.cut();
    await expect.poll(() => first.get('/health')).toBe('ok\n');
  });

  it('restores and drains instances after losing the store during an API server outage', async () => {
    await deploy('feed', 1);
    const [api, store] = [
      await startFaultProxy(`127.0.0.1:${fixture.controlPlane.port}`),
      await startFaultProxy(fixture.store.endpoint),
    ];
    for (const proxy of [api, store]) onTestFinished(() => proxy.close());
    const kubeconfig = fixture.controlPlane.writeKubeconfig({ token: fixture.token }, api.endpoint);
    const agent = await fixture.startAgent(`--kubeconfig=${kubeconfig}`, `--endpoints=${store.endpoint}`);
    await fixture.waitForInstances('feed', formatHealthyPods(1));
    api.silent = true;
    store.silent = true;
    await fixture.waitForInstances('feed', []);
    await agent.waitForLeadership(false);
    store.silent = false;
    store.cut();
    await fixture.waitForInstances('feed', formatHealthyPods(1));
    expect(await fixture.ctl('service', 'drain', 'feed', '--node', 'n1', '--force')).toMatchObject({ code: 0 });
    await fixture.waitForInstances('feed', ['10.244.0.1:8080 draining']);
    expect(await agent.get('/health')).toContain('kubernetes is stale');
  });

  it('fails over and repairs a restored store during an API server outage', {
    ...SOAK_ONLY,
  }, async () => {
    await deploy('chat', 1, 2);
    const api = await startFaultProxy(`127.0.0.1:${fixture.controlPlane.port}`);
    onTestFinished(() => api.close());
    const kubeconfig = `--kubeconfig=${fixture.controlPlane.writeKubeconfig({ token: fixture.token }, api.endpoint)}`;
    const first = await fixture.startAgent(kubeconfig);
    await fixture.waitForInstances('chat', formatHealthyPods(1, 2));
    const restore = await fixture.backUp();
    await fixture.removePod('chat-2');
    await fixture.waitForInstances('chat', formatHealthyPods(1));
    const second = await fixture.startAgent(kubeconfig);
    await api.close();
    await first.process.kill('SIGKILL');
    await restore();
    await fixture.waitForInstances('chat', formatHealthyPods(1));
    expect(await fixture.ctl('service', 'drain', 'chat', '--node', 'n1', '--force')).toMatchObject({ code: 0 });
    expect(await second.get('/health')).toContain('kubernetes is stale');
  });

  it('keeps clusters and hosts separate, even if they share a name (consul-k8s#579, #860, #3291)', async () => {
    const other = await ControlPlane.create(mkdtempSync(join(fixture.directory, 'west-')), fixture.backend.endpoint);
    onTestFinished(() => other.stop());
    await other.start();
    await other.request('POST', `${CORE_API_PATH}/services`, {
      metadata: { name: 'api', annotations: { 'roster.register': 'true' } },
      spec: { ports: [{ port: 80 }] },
    });
    await other.request('POST', '/apis/discovery.k8s.io/v1/namespaces/default/endpointslices', {
      metadata: { name: 'api', labels: { 'kubernetes.io/service-name': 'api' } },
      addressType: 'IPv4',
      ports: [{ port: 8080 }],
      endpoints: [{ addresses: ['10.244.0.9'], targetRef: { kind: 'Pod', name: 'api-1' } }],
    });
    await deploy('api', 1);
    startVm('api');
    const east = await fixture.startAgent('--ttl=600');
    await fixture.waitForInstances('api', [...formatHealthyPods(1), '10.0.0.7:80 up']);
    const revisions = await fixture.listRevisions();
    await east.process.kill('SIGTERM');
    const sameNameAgent = await fixture.launch(`--kubeconfig=${other.adminConfig}`);
    await expect
      .poll(() => sameNameAgent.get('/ready'))
      .toContain('another Kubernetes cluster is registered as "east"');
    expect(await explainAs('agent', 'api', other.adminConfig)).toMatch(/^1 .*another Kubernetes cluster/s);
    await fixture.startAgent(`--kubeconfig=${other.adminConfig}`, '--kubernetes-cluster=west');
    await fixture.waitForInstances('api', [...formatHealthyPods(1), '10.0.0.7:80 up', ...formatHealthyPods(9)]);
    await other.request('DELETE', `${CORE_API_PATH}/services/api`);
    await expect.poll(() => fixture.listRevisions()).toEqual(revisions);
  });

  it('resolves to real endpoints through the CoreDNS stub domain (consul-k8s#10, #119, #122)', async (context) => {
    const { coredns } = requirePeers(context, 'coredns');
    const [agentPort, port] = [await freePort(), await freePort()];
    await deploy('db', 1);
    startVm('db', `--dns-listen=127.0.0.1:${agentPort}`);
    await fixture.startAgent();
    const corefile = join(fixture.directory, 'Corefile');
    writeFileSync(
      corefile,
      readGuideBlock('corefile')
        .replace(':53 {', `:${port} {\nbind 127.0.0.1`)
        .replace('10.0.0.4:8600', `127.0.0.1:${agentPort}`),
    );
    fixture.processes.push(new TestProcess(coredns, ['-conf', corefile]));
    const resolver = new Resolver();
    resolver.setServers([`127.0.0.1:${port}`]);
    await expect
      .poll(async () => (await resolver.resolve4('db.service.roster')).sort())
      .toEqual(['10.0.0.7', '10.244.0.1']);
  });

  it('drops no requests through nginx during a rollout, failover, restart or watch expiry (consul-k8s#1214)', {
    ...SOAK_ONLY,
  }, async (context) => {
    const { nginx } = requirePeers(context, 'nginx');
    addPodNetwork(context);
    const edge = new EdgeProxy(fixture);
    onTestFinished(() => edge.stop());
    const deployments = '/apis/apps/v1/namespaces/default/deployments';
    const labels = { app: 'front' };
    const rollOut = async (method: string, path: string, image: string): Promise<void> => {
      const template = { metadata: { labels }, spec: { nodeName: 'n1', containers: [{ name: 'app', image }] } };
      const spec = { replicas: 20, selector: { matchLabels: labels }, template };
      await fixture.controlPlane.request(method, path, { metadata: { name: 'front' }, spec });
      await expect
        .poll(() => edge.syncPods('front'), { interval: 200, timeout: 120_000 })
        .toEqual(Array(20).fill(image));
      await expect.poll(() => edge.listUpstreams()).toHaveLength(20);
    };
    await fixture.addService('front');
    const first = await fixture.startAgent();
    const second = await fixture.startAgent();
    await edge.start(nginx, 'front');
    await rollOut('POST', deployments, 'v1');
    const stopTraffic = startTraffic('127.0.0.1', edge.port);
    onTestFinished(async () => {
      await stopTraffic();
    });
    await rollOut('PUT', `${deployments}/front`, 'v2');
    await expect.poll(() => fixture.instances('front')).toHaveLength(20);
    const snapshot = async () => [edge.generation, await fixture.listRevisions()];
    const before = await snapshot();

    await first.process.kill('SIGTERM');
    await second.waitForLeadership();
    const third = await fixture.startAgent();
    await second.process.kill('SIGKILL');
    await third.waitForLeadership();
    expect(await snapshot(), 'after two failovers').toEqual(before);

    await fixture.controlPlane.stop();
    await expect.poll(() => third.get('/health')).toContain('kubernetes is stale');
    const proxy = await startExpiringProxy(fixture);
    const fourth = await fixture.launch(`--kubeconfig=${proxy.kubeconfig}`, '--log-level=debug');
    await expect.poll(() => fourth.get('/ready')).toContain('kubernetes is stale');
    third.process.child.kill('SIGSTOP');
    await fixture.waitForLeaseExpiry();
    expect(await snapshot(), 'with only a replica that has never reached the API server').toEqual(before);
    third.process.child.kill('SIGCONT');
    await fixture.startControlPlane();
    await expect.poll(() => third.get('/health')).toBe('ok\n');
    await third.process.kill('SIGTERM');
    await fourth.waitForLeadership();
    expect(await snapshot(), 'after an API server restart').toEqual(before);

    proxy.expireWatch();
    await expect.poll(() => fourth.process.stderr).toContain('410 too old resource version');
    expect(await snapshot(), 'after an expired watch').toEqual(before);
    const [, fifth] = await Promise.all([
      rollOut('PUT', `${deployments}/front`, 'v3'),
      expect
        .poll(snapshot)
        .not.toEqual(before)
        .then(() => fourth.process.kill('SIGTERM'))
        .then(() => fixture.startAgent()),
    ]);

    // The next agent finds that every held instance has been replaced.
    await fifth.process.kill('SIGTERM');
    await Promise.all([
      rollOut('PUT', `${deployments}/front`, 'v4'),
      fixture.waitForLeaseExpiry().then(() => fixture.startAgent()),
    ]);

    const outcomes = await stopTraffic();
    expect(outcomes.length).toBeGreaterThan(500);
    expect(outcomes.filter(({ ok }) => !ok)).toEqual([]);
  });
});
