import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { Client } from '../../client/client.ts';
import type { Actor } from '../e2e/road/stage.ts';
import { type Container, KUBERNETES, manifest, readManifests } from './manifests.ts';
import { Places } from './places.ts';
import { startRosterCommand, statusOf } from './program.ts';

const SOON = { timeout: 60_000 };
const MODULES = fileURLToPath(new URL('../../node_modules', import.meta.url));
const TSC = join(MODULES, 'typescript/bin/tsc');

describe('the Kubernetes manifests', () => {
  const store = readManifests('store.yaml');
  const example = readManifests('renderer.yaml');
  const members = manifest(store, 'StatefulSet', 'roster').spec;
  const proxy = manifest(example, 'Deployment', 'web-proxy').spec.template.spec;

  it('name each other consistently', () => {
    const { labels } = members.template.metadata;
    const service = (name: string) => manifest(store, 'Service', name).spec;
    expect(service(members.serviceName)).toMatchObject({ clusterIP: 'None', selector: labels });
    expect(service('roster').selector).toEqual(labels);
    expect(manifest(store, 'PodDisruptionBudget', 'roster').spec.selector.matchLabels).toEqual(labels);
    expect(members.selector.matchLabels).toEqual(labels);
    const volumes = proxy.volumes.map(({ name }) => name);
    const mounted = [...proxy.initContainers!, ...proxy.containers].flatMap(({ volumeMounts }) => volumeMounts);
    expect(mounted.filter(({ name }) => !volumes.includes(name))).toEqual([]);
  });

  it('are listed for kustomize, with the version of this package', () => {
    const { resources, images } = parse(readFileSync(`${KUBERNETES}kustomization.yaml`, 'utf8'));
    const { version } = JSON.parse(readFileSync('package.json', 'utf8'));
    expect({ resources, tag: images[0].newTag }).toEqual({ resources: ['store.yaml', 'renderer.yaml'], tag: version });
  });

  it('have only fields that Kubernetes knows', () => {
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

  describe('on one machine', () => {
    // `roster` is the service in front of all members.
    const places = new Places((name) => (name === 'roster' ? 'roster-0' : name.replace(/\.roster-members$/, '')));
    const actors: Actor[] = [];
    let folder = '';
    beforeAll(async () => {
      folder = await mkdtemp(join(tmpdir(), 'roster-kubernetes-'));
    });
    afterAll(async () => {
      await Promise.all(actors.map((actor) => actor.end('SIGKILL')));
      await rm(folder, { recursive: true, force: true });
    });

    async function start({ args }: Container, pod: string, env = {}) {
      const own = args.map((arg) =>
        arg.replaceAll('$(POD_NAME)', pod).replace(/\/var\/lib\/roster|\/tmp\/confd/, join(folder, pod)),
      );
      const translated = await Promise.all(own.map((arg) => places.translate(arg, pod)));
      const actor = startRosterCommand(translated, env);
      actors.push(actor);
      return actor;
    }

    async function expectProbes(container: Container, pod: string) {
      for (const { httpGet } of [container.livenessProbe, container.readinessProbe]) {
        const { containerPort } = container.ports.find(({ name }) => name === httpGet.port)!;
        const url = `http://${await places.at(pod, containerPort)}${httpGet.path}`;
        await expect.poll(() => statusOf(url), { ...SOON, message: url }).toBe(200);
      }
    }

    it('start three members and a renderer, whose probes answer', async () => {
      const [member] = members.template.spec.containers;
      const pods = Array.from({ length: members.replicas }, (_, i) => `roster-${i}`);
      for (const pod of pods) await start(member!, pod);
      for (const pod of pods) await expectProbes(member!, pod);

      const env = { CONFD_CONFDIR: await mountConfigMap() };
      const first = await start(proxy.initContainers![0]!, 'web-proxy', env);
      expect(await first.gone, first.errors).toBe(0);
      const rendered = () => readFile(join(folder, 'default.conf'), 'utf8');
      expect(await rendered()).toContain('server 127.0.0.1:1 down;');

      const renderer = proxy.containers.find(({ name }) => name === 'renderer')!;
      await start(renderer, 'web-proxy', env);
      await expectProbes(renderer, 'web-proxy');
      const client = new Client({ endpoints: [await places.at('roster-1', 2379)] });
      await client.put('/services/web/a', '10.0.0.7:80');
      await expect.poll(rendered, SOON).toContain('server 10.0.0.7:80;');
      client.close();
    });

    /** Lays the ConfigMap out as the kubelet does: the paths are links into a folder that is replaced as a whole. */
    async function mountConfigMap() {
      const { items } = proxy.volumes.find(({ configMap }) => configMap !== undefined)!.configMap!;
      const { data } = manifest(example, 'ConfigMap', 'web-proxy');
      const mountPoint = join(folder, 'confd');
      for (const { key, path } of items) {
        const file = join(mountPoint, '..1', path);
        await mkdir(dirname(file), { recursive: true });
        await writeFile(file, data[key]!.replace('/etc/nginx/conf.d', folder).replace('/tmp/nginx', `${folder}/nginx`));
      }
      await symlink('..1', join(mountPoint, '..data'));
      for (const name of ['conf.d', 'templates']) await symlink(`..data/${name}`, join(mountPoint, name));
      return mountPoint;
    }
  });
});
