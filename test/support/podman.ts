/**
 * Runs Debian's Podman for tests, with its own directories, socket and network namespace. Requires root. Containers
 * publish their ports inside that namespace, so tests cannot connect to them.
 */
import { spawn } from 'node:child_process';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { busyboxImage, type Engine, engineAt, prepareEngine, removeEverything, unmountUnder } from './docker.ts';

export interface RunningPodman extends Engine {
  /** Removes all containers and stops the engine. */
  stop(): Promise<void>;
}

/** Starts `podman system service` (`binary`) with a `roster` network and an image built from `busybox`. */
export async function startPodman(binary: string, busybox: string): Promise<RunningPodman> {
  const folder = await mkdtemp(join(tmpdir(), 'roster-podman-'));
  const place = (name: string): string => join(folder, name);
  await mkdir(place('net'));
  // The defaults require either systemd or more privileges than a container provides.
  const settings = [
    '[containers]',
    'default_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]',
    'log_driver = "k8s-file"',
    '[engine]',
    'cgroup_manager = "cgroupfs"',
    'events_logger = "file"',
    // By default, all engines on a host share one set of locks and release each other's locks at startup.
    'lock_type = "file"',
    '[network]',
    `network_config_dir = "${place('net')}"`,
  ];
  await writeFile(place('containers.conf'), settings.join('\n'));
  const engine = engineAt(place('podman.sock'));
  const folders = ['--root', place('data'), '--runroot', place('run'), '--tmpdir', place('tmp')];
  const service = ['system', 'service', '--time=0', engine.host];
  const child = spawn(
    'unshare',
    [
      '--net',
      'sh',
      '-c',
      'ip link set lo up && exec "$0" "$@"',
      binary,
      ...folders,
      '--storage-driver',
      'vfs',
      ...service,
    ],
    { stdio: 'ignore', env: { ...process.env, CONTAINERS_CONF: place('containers.conf') } },
  );
  const ended = new Promise<void>((resolve) => {
    child.once('exit', () => resolve());
    child.once('error', () => resolve());
  });
  const hasEnded = (): boolean => child.exitCode !== null || child.signalCode !== null;
  const podman: RunningPodman = {
    ...engine,
    async stop() {
      if (!hasEnded()) await removeEverything(engine.api);
      child.kill('SIGKILL');
      await ended;
      await unmountUnder(folder);
      await rm(folder, { recursive: true, force: true });
    },
  };
  try {
    await prepareEngine(podman, hasEnded);
    await busyboxImage(podman, busybox);
    return podman;
  } catch (error) {
    await podman.stop();
    throw error;
  }
}
