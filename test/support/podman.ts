/**
 * Runs Debian's Podman for tests, with its own directories, socket and network namespace. Requires root. Containers
 * publish their ports inside that namespace, so tests cannot connect to them.
 */
import { spawn } from 'node:child_process';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { sendSignal } from '../../lib/process/process-group.ts';
import { listProcesses, readArguments } from '../../lib/process/process-table.ts';
import {
  connectToEngine,
  createBusyboxImage,
  type Engine,
  prepareEngine,
  removeEverything,
  unmountUnder,
} from './docker.ts';

export interface RunningPodman extends Engine {
  /** Removes all containers and stops the engine. */
  stop(): Promise<void>;
}

/**
 * A container's `conmon` outlives the engine, by five minutes for an exec session. It then runs `podman container
 * cleanup`, which recreates the engine's directories.
 */
async function killMonitors(directory: string): Promise<void> {
  for (;;) {
    const monitors = listProcesses().filter(({ pid }) => readArguments(pid).includes(join(directory, 'data')));
    if (monitors.length === 0) return;
    for (const { pid } of monitors) sendSignal(pid, 'SIGKILL');
    await sleep(10);
  }
}

/** Starts `podman system service` (`binary`) with a `roster` network and an image built from `busybox`. */
export async function startPodman(binary: string, busybox: string): Promise<RunningPodman> {
  const directory = await mkdtemp(join(tmpdir(), 'roster-podman-'));
  const resolvePath = (name: string): string => join(directory, name);
  await mkdir(resolvePath('net'));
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
    `network_config_dir = "${resolvePath('net')}"`,
  ];
  await writeFile(resolvePath('containers.conf'), settings.join('\n'));
  const engine = connectToEngine(resolvePath('podman.sock'));
  const directoryFlags = [
    '--root',
    resolvePath('data'),
    '--runroot',
    resolvePath('run'),
    '--tmpdir',
    resolvePath('tmp'),
  ];
  const service = ['system', 'service', '--time=0', engine.host];
  const child = spawn(
    'unshare',
    [
      '--net',
      'sh',
      '-c',
      'ip link set lo up && exec "$0" "$@"',
      binary,
      ...directoryFlags,
      '--storage-driver',
      'vfs',
      ...service,
    ],
    { stdio: 'ignore', env: { ...process.env, CONTAINERS_CONF: resolvePath('containers.conf') } },
  );
  const exited = new Promise<void>((resolve) => {
    child.once('exit', () => resolve());
    child.once('error', () => resolve());
  });
  const hasExited = (): boolean => child.exitCode !== null || child.signalCode !== null;
  const podman: RunningPodman = {
    ...engine,
    async stop() {
      if (!hasExited()) await removeEverything(engine.api);
      child.kill('SIGKILL');
      await exited;
      await killMonitors(directory);
      await unmountUnder(directory);
      await rm(directory, { recursive: true, force: true });
    },
  };
  try {
    await prepareEngine(podman, hasExited);
    await createBusyboxImage(podman, busybox);
    return podman;
  } catch (error) {
    await podman.stop();
    throw error;
  }
}
