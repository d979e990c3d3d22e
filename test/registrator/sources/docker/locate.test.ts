import { createHash } from 'node:crypto';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { locateEngine } from '../../../../lib/docker/locate.ts';

let directory: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'roster-locate-'));
});
afterEach(() => rm(directory, { recursive: true, force: true }));

const locateWithSockets = (env: Record<string, string>, ...sockets: string[]) =>
  locateEngine({ DOCKER_CONFIG: directory, ...env }, undefined, (paths) =>
    paths.find((path) => sockets.includes(path)),
  );

async function writeContext(name: string, host: string, tls = false): Promise<void> {
  const id = createHash('sha256').update(name).digest('hex');
  await mkdir(join(directory, 'contexts/meta', id), { recursive: true });
  const meta = { Name: name, Endpoints: { docker: { Host: host } } };
  await writeFile(join(directory, 'contexts/meta', id, 'meta.json'), JSON.stringify(meta));
  await writeFile(join(directory, 'config.json'), JSON.stringify({ currentContext: name }));
  if (!tls) return;
  const certificates = join(directory, 'contexts/tls', id, 'docker');
  await mkdir(certificates, { recursive: true });
  for (const part of ['ca', 'cert', 'key']) await writeFile(join(certificates, `${part}.pem`), part);
}

it("prefers the system socket over a rootless engine's socket", () => {
  const env = { XDG_RUNTIME_DIR: '/run/user/1000' };
  const podman = '/run/user/1000/podman/podman.sock';
  expect(locateWithSockets(env, podman)).toEqual({ docker: podman });
  expect(locateWithSockets(env, '/run/user/1000/docker.sock', '/run/podman/podman.sock')).toEqual({
    docker: '/run/podman/podman.sock',
  });
  expect(locateWithSockets(env)).toEqual({ docker: '/var/run/docker.sock' });
});

it('prefers the flag over DOCKER_HOST, and DOCKER_HOST over a context', async () => {
  await writeContext('far', 'tcp://10.0.0.9:2376', true);
  const env = { DOCKER_CONFIG: directory, DOCKER_HOST: 'tcp://10.0.0.8:2375', DOCKER_CONTEXT: 'far' };
  expect(locateEngine(env, 'tcp://10.0.0.7:2375')).toEqual({ docker: 'tcp://10.0.0.7:2375' });
  expect(locateEngine(env)).toEqual({ docker: 'tcp://10.0.0.8:2375' });
  const tls = {
    ca: Buffer.from('ca'),
    cert: Buffer.from('cert'),
    key: Buffer.from('key'),
    reload: expect.any(Function),
  };
  expect(locateEngine({ ...env, DOCKER_HOST: '' })).toEqual({ docker: 'tcp://10.0.0.9:2376', tls });
});

it('uses the current Docker context if there is no socket', async () => {
  await writeContext('rootless', 'unix:///run/user/7/docker.sock');
  expect(locateWithSockets({})).toEqual({ docker: 'unix:///run/user/7/docker.sock' });
  expect(locateWithSockets({}, '/var/run/docker.sock')).toEqual({ docker: '/var/run/docker.sock' });
  expect(locateWithSockets({ DOCKER_CONTEXT: 'default' })).toEqual({ docker: '/var/run/docker.sock' });
  expect(() => locateWithSockets({ DOCKER_CONTEXT: 'gone' })).toThrow(
    /cannot use Docker context "gone": .*; set the address with/,
  );
});
