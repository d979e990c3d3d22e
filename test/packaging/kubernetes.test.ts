import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { Client } from '../../client/etcd/client.ts';
import { rosterctl } from '../ctl/run-ctl.ts';
import { TestProcess } from '../e2e/discovery/harness.ts';
import { requirePeers } from '../support/peers.ts';
import { freePort } from '../support/ports.ts';
import { SOAK_ONLY } from '../support/tier.ts';
import { WAIT_TIMEOUT_MS } from '../support/timeouts.ts';
import { type Container, findManifest, KUBERNETES_DIRECTORY, readManifests } from './manifests.ts';
import { fetchStatus, startRosterCommand } from './roster-command.ts';

const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS };
const MODULES = fileURLToPath(new URL('../../node_modules', import.meta.url));
const TSC = join(MODULES, 'typescript/bin/tsc');

describe('the Kubernetes manifests', () => {
  const store = readManifests('store.yaml');
  const example = readManifests('renderer.yaml');
  const members = findManifest(store, 'StatefulSet', 'roster').spec;
  const proxy = findManifest(example, 'Deployment', 'web-proxy').spec.template.spec;

  it('reference each other consistently', () => {
    const { labels } = members.template.metadata;
    const service = (name: string) => findManifest(store, 'Service', name).spec;
    expect(service(members.serviceName)).toMatchObject({ clusterIP: 'None', selector: labels });
    expect(service('roster').selector).toEqual(labels);
    expect(findManifest(store, 'PodDisruptionBudget', 'roster').spec.selector.matchLabels).toEqual(labels);
    expect(members.selector.matchLabels).toEqual(labels);
    const volumes = proxy.volumes.map(({ name }) => name);
    const mounted = [...proxy.initContainers!, ...proxy.containers].flatMap(({ volumeMounts }) => volumeMounts);
    expect(mounted.filter(({ name }) => !volumes.includes(name))).toEqual([]);
  });

  it('are listed in the kustomization with the current package version', () => {
    const { resources, images } = parse(readFileSync(`${KUBERNETES_DIRECTORY}kustomization.yaml`, 'utf8'));
    const { version } = JSON.parse(readFileSync('package.json', 'utf8'));
    expect({ resources, tag: images[0].newTag }).toEqual({ resources: ['store.yaml', 'renderer.yaml'], tag: version });
    expect(parse(readFileSync(`${KUBERNETES_DIRECTORY}agent/kustomization.yaml`, 'utf8')).images).toEqual(images);
  });

  it('use only fields in the Kubernetes schema', () => {
    const project = mkdtempSync(join(tmpdir(), 'roster-manifests-'));
    try {
      // For `kubernetes-types`, which is generated from the Kubernetes schema.
      symlinkSync(MODULES, join(project, 'node_modules'));
      const typed = [...store, ...example].map((object, i) => {
        const group = object.apiVersion === 'v1' ? 'core/v1' : object.apiVersion;
        const type = `import('kubernetes-types/${group}').${object.kind}`;
        return `export const object${i}: ${type} = ${JSON.stringify(object, null, 1)};\n`;
      });
      writeFileSync(join(project, 'manifests.ts'), typed.join(''));
      const compilerOptions = { module: 'nodenext', strict: true, noEmit: true, types: [] };
      writeFileSync(join(project, 'tsconfig.json'), JSON.stringify({ compilerOptions }));
      const { stdout, status } = spawnSync(process.execPath, [TSC, '-p', project], { encoding: 'utf8' });
      expect({ stdout, status }).toEqual({ stdout: '', status: 0 });
    } finally {
      rmSync(project, { recursive: true, force: true });
    }
  });

  describe('on a single host', () => {
    /** Each pod has its own loopback address. `roster` is the service in front of all members. */
    const toPodAddress = (pod: string) => `127.0.1.${Number(/\d$/.exec(pod)?.[0] ?? 0) + 1}`;
    const ports = new Map<number, number>();
    const toPodEndpoint = (pod: string, port: number) => `${toPodAddress(pod)}:${ports.get(port)}`;
    const running = new Map<string, TestProcess>();
    const actors: TestProcess[] = [];
    let directory = '';
    beforeAll(async () => {
      directory = await mkdtemp(join(tmpdir(), 'roster-kubernetes-'));
      for (const port of [2379, 2380, 2381, 8091]) ports.set(port, await freePort());
    });
    afterAll(async () => {
      await Promise.all(actors.map((actor) => actor.kill('SIGKILL')));
      await rm(directory, { recursive: true, force: true });
    });

    function start({ args }: Container, pod: string, env = {}) {
      const localArgs = args.map((arg) =>
        arg
          .replaceAll('$(POD_NAME)', pod)
          .replace(/\/var\/lib\/roster|\/tmp\/confd/, join(directory, pod))
          .replace(/(roster-\d)\.roster-members/g, (_, name) => toPodAddress(name))
          .replace('roster:', `${toPodAddress('roster-0')}:`)
          .replace('0.0.0.0', toPodAddress(pod))
          .replace(/(?<=:)\d+$/, (port) => `${ports.get(Number(port))}`),
      );
      if (localArgs[0] === 'join') localArgs.push(`--client-port=${ports.get(2379)}`, `--peer-port=${ports.get(2380)}`);
      const actor = startRosterCommand(localArgs, env);
      actors.push(actor);
      return actor;
    }

    async function expectProbes(container: Container, pod: string) {
      const { livenessProbe, readinessProbe, startupProbe = livenessProbe } = container;
      for (const { httpGet } of [startupProbe, livenessProbe, readinessProbe]) {
        const { containerPort } = container.ports.find(({ name }) => name === httpGet.port)!;
        const url = `http://${toPodEndpoint(pod, containerPort)}${httpGet.path}`;
        await expect.poll(() => fetchStatus(url), { ...POLL_OPTIONS, message: url }).toBe(200);
      }
    }

    async function startMember(pod: string) {
      const { initContainers, containers } = members.template.spec;
      const init = start(initContainers![0]!, pod);
      expect(await init.exited, init.stderr).toBe(0);
      running.set(pod, start(containers[0]!, pod));
      await expectProbes(containers[0]!, pod);
    }

    const ctl = (...args: string[]) => rosterctl(['--endpoints', toPodEndpoint('roster-0', 2379), ...args]);
    const countVoters = async () => (await ctl('member', 'list')).stdout.match(/ started, .*false$/gm)?.length;

    it('start three members and a renderer that pass their probes', async (context) => {
      const { nginx } = requirePeers(context, 'nginx');
      await Promise.all(Array.from({ length: members.replicas }, (_, i) => startMember(`roster-${i}`)));

      const env = { CONFD_CONFDIR: await mountConfigMap() };
      const first = start(proxy.initContainers![0]!, 'web-proxy', env);
      expect(await first.exited, first.stderr).toBe(0);
      const readRendered = () => readFile(join(directory, 'default.conf'), 'utf8');
      expect(await readRendered()).toContain('server 127.0.0.1:1 down;');

      const main = `daemon off; pid nginx.pid; events {} http { access_log off; include default.conf; }`;
      await writeFile(join(directory, 'nginx.conf'), main);
      const server = new TestProcess(nginx, ['-p', directory, '-e', 'stderr', '-c', 'nginx.conf']);
      // nginx workers would survive a SIGKILL to the master process.
      context.onTestFinished(() => server.kill('SIGTERM'));
      const renderer = proxy.containers.find(({ name }) => name === 'renderer')!;
      start(renderer, 'web-proxy', env);
      await expectProbes(renderer, 'web-proxy');
      const client = new Client({ endpoints: [toPodEndpoint('roster-1', 2379)] });
      await client.put('/services/web/a', '10.0.0.7:80');
      await expect.poll(readRendered, POLL_OPTIONS).toContain('server 10.0.0.7:80 ');
      client.close();
    });

    it('scale up to five members in one step', SOAK_ONLY, async () => {
      await Promise.all(['roster-3', 'roster-4'].map(startMember));
      await expect.poll(countVoters, POLL_OPTIONS).toBe(5);
    });

    it('replace an initial member that lost its volume', SOAK_ONLY, async () => {
      await running.get('roster-1')!.kill('SIGTERM');
      await rm(join(directory, 'roster-1'), { recursive: true });
      await expect.poll(() => ctl('member', 'remove', 'roster-1'), POLL_OPTIONS).toMatchObject({ code: 0 });
      await startMember('roster-1');
      await expect.poll(countVoters, POLL_OPTIONS).toBe(5);
    });

    it('restart without a running cluster, even on volumes from earlier manifests', SOAK_ONLY, async () => {
      await Promise.all([...running.values()].map((member) => member.kill('SIGKILL')));
      for (const pod of ['roster-0', 'roster-3']) await rm(join(directory, pod, 'member.env'));
      await Promise.all(['roster-0', 'roster-3', 'roster-4'].map(startMember));
      await expect.poll(countVoters, POLL_OPTIONS).toBe(5);
    });

    /**
     * Lays out the ConfigMap as the kubelet does: each path is a symlink into a directory that is swapped atomically.
     */
    async function mountConfigMap() {
      const { items } = proxy.volumes.find(({ configMap }) => configMap !== undefined)!.configMap!;
      const { data } = findManifest(example, 'ConfigMap', 'web-proxy');
      const mountPoint = join(directory, 'confd');
      for (const { key, path } of items) {
        const file = join(mountPoint, '..1', path);
        await mkdir(dirname(file), { recursive: true });
        const text = data[key]!.replace('/etc/nginx/conf.d', directory).replace('/tmp/nginx', `${directory}/nginx`);
        await writeFile(file, text.replace('listen 8080', `listen unix:${directory}/nginx.sock`));
      }
      await symlink('..1', join(mountPoint, '..data'));
      for (const name of ['conf.d', 'templates']) await symlink(`..data/${name}`, join(mountPoint, name));
      return mountPoint;
    }
  });
});
