/**
 * Runs Debian's dockerd for tests, with its own data directory, socket and containerd. Requires root. With
 * `--iptables=false` and the userland proxy, it publishes ports on 127.0.0.1 without changing the host's firewall
 * rules. With `--bridge=none` it does not create docker0, so containers use a network that is created here and removed
 * on shutdown. Host networking leaves one nsfs mount behind, which is unmounted on shutdown.
 */
import { execFile, spawn } from 'node:child_process';
import { copyFile, mkdir, mkdtemp, readFile, rm, rmdir, symlink } from 'node:fs/promises';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';

const run = promisify(execFile);
/** Long enough to set up mounts, the bridge and proxies on a busy host. */
const START_TIMEOUT_MS = 60_000;
const STOP_TIMEOUT_MS = 20_000;

export interface DockerOptions {
  /** The container's `CMD`. The image contains only `/bin/busybox` and `/bin/sh`. */
  command: string[];
  /** Ports such as `8080/tcp` to publish on 127.0.0.1. The engine chooses the host ports. */
  publishedPorts?: string[];
  /** Host address for published ports. Default: 127.0.0.1. */
  hostIp?: string;
  env?: string[];
  labels?: Record<string, string>;
  /** A network name, `host` or `container:<id>`. Default: the network created at startup. */
  network?: string;
  exposedPorts?: string[];
  stopSignal?: string;
  /** Host directories to mount at the same paths. */
  mounts?: string[];
  /** A health check command that `/bin/sh` runs every 500 ms. Its timeout is long enough for a busy host. */
  health?: string;
}

/** A running engine that implements the Docker API. */
export interface Engine {
  socketPath: string;
  /** The value for DOCKER_HOST and `--docker`. */
  host: string;
  /** Calls the Engine API. Rejects on a status of 400 or above. */
  api(method: string, path: string, body?: object): Promise<unknown>;
  /** Creates and starts a container. Resolves to its ID. */
  start(name: string, options: DockerOptions): Promise<string>;
  /** Returns the host port mapped to a running container's published port. */
  findHostPort(name: string, port: string): Promise<number>;
}

export interface RunningDocker extends Engine {
  pid: number;
  /** The image created by {@link createBusyboxImage}. */
  image: string;
  /** Removes all containers, stops the engine, and removes its mounts and bridge. */
  stop(): Promise<void>;
}

/**
 * Returns the reason that dockerd cannot run here, or undefined, for use with `describe.skipIf`. Throws instead if
 * ROSTER_REQUIRE_PEERS is set.
 */
export function findDockerSkipReason(): string | undefined {
  if (process.getuid?.() === 0) return undefined;
  if (process.env.ROSTER_REQUIRE_PEERS) throw new Error('dockerd needs root');
  return 'dockerd needs root';
}

export interface EngineOptions {
  /**
   * Runs the engine in its own network namespace, where it can publish any port on any address. Requires namespace
   * support.
   */
  readonly isolated?: boolean;
  /** An address to add in that namespace, in addition to 127.0.0.1. */
  readonly address?: string;
  /** Additional flags, which override the defaults. */
  readonly flags?: readonly string[];
}

/** Starts dockerd (`binary`) with a `roster` network and an image built from the static `busybox` binary. */
export async function startDocker(
  binary = 'dockerd',
  busybox = '/bin/busybox',
  { isolated = false, address, flags: more = [] }: EngineOptions = {},
): Promise<RunningDocker> {
  const directory = await mkdtemp(join(tmpdir(), 'roster-docker-'));
  const socketPath = join(directory, 'docker.sock');
  const flags = {
    'data-root': join(directory, 'data'),
    'exec-root': join(directory, 'exec'),
    pidfile: join(directory, 'pid'),
  };
  const prepare = address === undefined ? '' : `ip addr add ${address}/24 dev lo && `;
  const wrapper = ['unshare', '--net', 'sh', '-c', `ip link set lo up && ${prepare}exec "$0" "$@"`];
  const [program, ...args] = [...(isolated ? wrapper : []), binary];
  const engine = spawn(
    program!,
    [
      ...args,
      '--storage-driver',
      'vfs',
      '--bridge=none',
      '--iptables=false',
      '--ip6tables=false',
      '--ip-masq=false',
      '--log-level',
      'error',
      '--shutdown-timeout',
      '1',
      '--host',
      `unix://${socketPath}`,
      ...Object.entries(flags).flatMap(([name, value]) => [`--${name}`, value]),
      ...more,
    ],
    { stdio: 'ignore', env: { ...process.env, PATH: `${process.env.PATH}:/usr/sbin:/sbin` } },
  );
  const exited = new Promise<void>((resolve) => {
    engine.once('exit', () => resolve());
    engine.once('error', () => resolve());
  });
  const docker: RunningDocker = {
    ...connectToEngine(socketPath),
    pid: engine.pid!,
    image: 'busybox',
    async stop() {
      if (engine.exitCode === null && engine.signalCode === null) await removeEverything(docker.api);
      engine.kill('SIGTERM');
      const timer = setTimeout(() => engine.kill('SIGKILL'), STOP_TIMEOUT_MS);
      await exited;
      clearTimeout(timer);
      await unmountUnder(directory);
      await rm(directory, { recursive: true, force: true });
      // Every dockerd creates these directories. If another instance is using them, they are not empty and are left in
      // place.
      for (const sharedDir of ['/run/docker/plugins', '/run/docker']) await rmdir(sharedDir).catch(() => {});
    },
  };
  try {
    await prepareEngine(docker, () => engine.exitCode !== null);
    await createBusyboxImage(docker, busybox);
    return docker;
  } catch (error) {
    await docker.stop();
    throw error;
  }
}

/** Returns a client for the engine listening on `socketPath`. */
export function connectToEngine(socketPath: string): Engine {
  const api = (method: string, path: string, body?: object): Promise<unknown> => call(socketPath, method, path, body);
  return {
    socketPath,
    host: `unix://${socketPath}`,
    api,
    start: (name, options) => startContainer(api, name, options),
    async findHostPort(name, port) {
      const found = (await api('GET', `/containers/${name}/json`)) as {
        NetworkSettings: { Ports: Record<string, { HostPort: string }[]> };
      };
      return Number(found.NetworkSettings.Ports[port]![0]!.HostPort);
    },
  };
}

/** Waits for the engine to respond, then creates the `roster` network. */
export async function prepareEngine({ api }: Pick<Engine, 'api'>, hasExited: () => boolean): Promise<void> {
  await waitUntilReady(api, hasExited);
  await api('POST', '/networks/create', { Name: 'roster', Driver: 'bridge' });
}

/**
 * Creates the `busybox` image, which contains only a static busybox binary. It provides `/bin/sh`, and any applet can
 * be run as `busybox NAME`.
 */
export async function createBusyboxImage(docker: Pick<Engine, 'socketPath'>, busybox: string): Promise<string> {
  const root = await mkdtemp(join(tmpdir(), 'roster-image-'));
  try {
    await mkdir(join(root, 'bin'));
    await copyFile(busybox, join(root, 'bin', 'busybox'));
    await symlink('busybox', join(root, 'bin', 'sh'));
    const { stdout } = await run('tar', ['-C', root, '-c', '.'], { encoding: 'buffer', maxBuffer: 64 * 1024 * 1024 });
    await call(docker.socketPath, 'POST', '/images/create?fromSrc=-&repo=busybox&tag=latest', stdout);
    return 'busybox';
  } finally {
    await rm(root, { recursive: true, force: true });
  }
}

/**
 * Returns a command that serves `body` over HTTP on `port` and exits on SIGTERM, which busybox would otherwise ignore
 * as PID 1.
 */
export function buildHttpServerCommand(port: number, body: string): string[] {
  const script = `trap 'exit 0' TERM; /bin/busybox mkdir -p /www; echo '${body}' > /www/index.html
    /bin/busybox httpd -f -p ${port} -h /www & wait`;
  return ['/bin/sh', '-c', script];
}

type Api = Engine['api'];

async function startContainer(api: Api, name: string, options: DockerOptions): Promise<string> {
  const publish = options.publishedPorts ?? [];
  const exposed = [...publish, ...(options.exposedPorts ?? [])];
  const { Id } = (await api('POST', `/containers/create?name=${name}`, {
    Image: 'busybox',
    Cmd: options.command,
    Env: options.env ?? [],
    Labels: options.labels ?? {},
    ExposedPorts: Object.fromEntries(exposed.map((port) => [port, {}])),
    ...(options.stopSignal === undefined ? {} : { StopSignal: options.stopSignal }),
    ...(options.health === undefined
      ? {}
      : { Healthcheck: { Test: ['CMD-SHELL', options.health], Interval: 5e8, Timeout: 6e10, Retries: 1 } }),
    HostConfig: {
      NetworkMode: options.network ?? 'roster',
      Binds: (options.mounts ?? []).map((path) => `${path}:${path}`),
      PortBindings: Object.fromEntries(
        publish.map((port) => [port, [{ HostIp: options.hostIp ?? '127.0.0.1', HostPort: '' }]]),
      ),
    },
  })) as { Id: string };
  await api('POST', `/containers/${Id}/start`);
  return Id;
}

async function waitUntilReady(api: Api, hasExited: () => boolean): Promise<void> {
  const deadline = Date.now() + START_TIMEOUT_MS;
  while (
    !(await api('GET', '/_ping').then(
      () => true,
      () => false,
    ))
  ) {
    if (hasExited() || Date.now() > deadline) throw new Error('the engine did not start');
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
}

export async function removeEverything(api: Api): Promise<void> {
  try {
    const containers = (await api('GET', '/containers/json?all=1')) as { Id: string }[];
    await Promise.all(containers.map(({ Id }) => api('DELETE', `/containers/${Id}?force=1&v=1`)));
    const networks = (await api('GET', '/networks')) as { Id: string; Driver: string }[];
    for (const { Id, Driver } of networks) if (Driver === 'bridge') await api('DELETE', `/networks/${Id}`);
  } catch {
    // The engine is already stopping.
  }
}

export async function unmountUnder(directory: string): Promise<void> {
  const mounts = (await readFile('/proc/mounts', 'utf8')).split('\n').map((line) => line.split(' ')[1] ?? '');
  for (const mount of mounts.filter((path) => path.startsWith(`${directory}/`)).reverse()) {
    await run('umount', [mount]).catch(() => {});
  }
}

function call(socketPath: string, method: string, path: string, body?: object): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const raw = Buffer.isBuffer(body);
    const data = body === undefined ? undefined : raw ? body : Buffer.from(JSON.stringify(body));
    const headers = {
      ...(data === undefined ? {} : { 'content-length': data.length }),
      'content-type': raw ? 'application/x-tar' : 'application/json',
    };
    const outgoing = request({ socketPath, method, path, headers, agent: false }, (response) => {
      const chunks: Buffer[] = [];
      response.on('data', (chunk: Buffer) => chunks.push(chunk));
      response.on('error', reject);
      response.on('end', () => {
        const text = Buffer.concat(chunks).toString();
        if ((response.statusCode ?? 500) >= 400) reject(new Error(`${method} ${path}: ${text.trim()}`));
        else resolve(/^[[{]/.test(text) && !raw ? JSON.parse(text) : text);
      });
    });
    outgoing.on('error', reject);
    outgoing.end(data);
  });
}
