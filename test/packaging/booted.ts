/**
 * Boots systemd in dedicated namespaces, on an in-memory overlay of a root directory. Requires root privileges and
 * writable cgroups.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { findChildPid } from '../e2e/discovery/harness.ts';

const CGROUPS = '/sys/fs/cgroup';
const SYSTEMD = '/lib/systemd/systemd';
const PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';
/** Units that need hardware or have side effects beyond the file system. */
const MASKED_UNITS = [
  'systemd-udevd',
  'systemd-udev-trigger',
  'systemd-sysctl',
  'systemd-modules-load',
  'systemd-networkd',
];

/** `$1` is the directory to mount at /opt/program. `$2` is the root directory. */
const BOOT_SCRIPT = `set -e
mount --make-rprivate /
mount -t tmpfs tmpfs /mnt
mkdir /mnt/new /mnt/work /mnt/root
mount -t overlay overlay -o lowerdir="$2",upperdir=/mnt/new,workdir=/mnt/work /mnt/root
mkdir -p /mnt/root/opt/program
mount --bind "$1" /mnt/root/opt/program
cd /mnt/root
mount -t proc proc proc
mount --bind proc/sys proc/sys
mount -o remount,bind,ro proc/sys
for folder in sys dev run tmp; do mount -t tmpfs -o mode=755 tmpfs $folder; done
for device in null zero full random urandom tty; do touch dev/$device; mount --bind /dev/$device dev/$device; done
mkdir dev/pts dev/shm
ln -s pts/ptmx dev/ptmx
rm -rf etc/systemd/system/*.wants etc/fstab
for unit in ${MASKED_UNITS.join(' ')}; do ln -sf /dev/null etc/systemd/system/$unit.service; done
mkdir oldroot
pivot_root . oldroot
cd /
umount -l oldroot
exec env -i container=test PATH=${PATH} ${SYSTEMD} --system --unit=basic.target`;

/** Creates a dedicated cgroup in each hierarchy, so that systemd leaves other cgroups alone. */
function makeCgroups(name: string): string[] {
  const hierarchies = existsSync(join(CGROUPS, 'cgroup.procs'))
    ? [CGROUPS]
    : readdirSync(CGROUPS).map((controller) => join(CGROUPS, controller));
  return hierarchies.map((hierarchy) => {
    const directory = join(hierarchy, name);
    mkdirSync(directory);
    // A cpuset rejects processes until it has been assigned CPUs and memory nodes.
    for (const file of ['cpuset.cpus', 'cpuset.mems'])
      if (hierarchy.endsWith('cpuset')) writeFileSync(join(directory, file), readFileSync(join(hierarchy, file)));
    return directory;
  });
}

export class BootedSystemd {
  static #bootCount = 0;
  readonly #unshareProcess: ChildProcess;
  readonly #cgroups: readonly string[];

  private constructor(unshare: ChildProcess, cgroups: readonly string[]) {
    this.#unshareProcess = unshare;
    this.#cgroups = cgroups;
  }

  /** Returns the reason why systemd cannot boot on this host, or undefined if it can. */
  static findSkipReason(): string | undefined {
    if (process.getuid?.() !== 0) return 'booting systemd needs root';
    if (!existsSync(SYSTEMD)) return 'systemd is not installed: apt-get install systemd';
    return undefined;
  }

  /** `root` is either the host's root directory or a directory that contains another system. */
  static async boot(program: string, root = '/'): Promise<BootedSystemd> {
    const cgroups = makeCgroups(`roster-test-${process.pid}-${++BootedSystemd.#bootCount}`);
    const enter = cgroups.map((cgroup) => `echo $$ > ${cgroup}/cgroup.procs`).join('; ');
    const namespaces = ['--mount', '--pid', '--fork', '--kill-child', '--uts', '--ipc', '--net', '--cgroup'];
    const command = `${enter}; exec unshare ${namespaces.join(' ')} bash -c "$0" bash "$1" "$2"`;
    const unshare = spawn('bash', ['-c', command, BOOT_SCRIPT, program, root], { stdio: 'ignore' });
    return new BootedSystemd(unshare, cgroups);
  }

  /** The PID of systemd in the host's namespace. */
  get pid(): number {
    return findChildPid(this.#unshareProcess.pid!);
  }

  /** Runs a shell script in the booted system. Resolves with its output, or rejects if it fails. */
  async run(script: string): Promise<string> {
    const args = ['-t', `${this.pid}`, '-a', '-r', '-w', 'env', '-i', `PATH=${PATH}`, 'sh', '-e', '-c', script];
    return (await promisify(execFile)('nsenter', args)).stdout;
  }

  async powerOff(): Promise<void> {
    const exited = once(this.#unshareProcess, 'exit');
    await this.run('systemctl --no-block start poweroff.target');
    await exited;
  }

  async stop(): Promise<void> {
    const exited = new Promise((resolve) => this.#unshareProcess.once('exit', resolve));
    if (this.#unshareProcess.exitCode === null && this.#unshareProcess.signalCode === null) {
      // Killing systemd terminates every process in its namespace, and `unshare` waits for that. Until `unshare` has
      // forked, the PID is 0, which would signal our own process group.
      process.kill(this.pid || this.#unshareProcess.pid!, 'SIGKILL');
      await exited;
    }
    for (const cgroup of this.#cgroups)
      await promisify(execFile)('find', [cgroup, '-depth', '-type', 'd', '-exec', 'rmdir', '{}', ';']).catch(() => {});
  }
}
