/** Fresh Debian hosts with booted systemd and the Roster package, on a bridge in the test's network namespace. */
import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { vi } from 'vitest';
import { BootedSystemd } from './booted.ts';
import { resolveDebianPackagePath } from './debian-package.ts';
import { listLibraries } from './libraries.ts';

const BRIDGE = 'roster-hosts';
/** The address at which the hosts reach the programs that the test starts. */
export const TEST_ADDRESS = '10.0.0.100';
/** The hosts run no SSH server, so these stubs enter their namespaces instead. */
const SSH_STUBS = {
  ssh: `[ "$1" != -n ] || shift
pid=$(cat "$(dirname "$0")/$1"); shift
exec nsenter -t "$pid" -a -r -w env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin bash -c "$*" < /dev/null`,
  scp: `for arg; do
  case $arg in root@*) arg=/proc/$(cat "$(dirname "$0")/\${arg%%:*}")/root\${arg#*:} ;; esac
  shift; set -- "$@" "$arg"
done
exec cp "$@"`,
};

const runShell = (script: string) => execFileSync('sh', ['-ec', `PATH=$PATH:/usr/sbin:/sbin; ${script}`]);

export class DebianHosts {
  /** Contains `ssh` and `scp`. */
  readonly bin: string;
  /** Mounted at /opt/program on every host. */
  readonly sharedDir: string;
  readonly #root: string;
  readonly #hosts = new Map<string, BootedSystemd>();

  /** The hosts start with `archive` installed. */
  constructor(directory: string, root: string, archive = resolveDebianPackagePath()) {
    this.bin = join(directory, 'bin');
    this.sharedDir = join(directory, 'shared');
    this.#root = root;
    mkdirSync(this.bin);
    for (const [name, text] of Object.entries(SSH_STUBS)) {
      writeFileSync(join(this.bin, name), `#!/bin/sh -e\n${text}\n`, { mode: 0o755 });
    }
    cpSync(archive, join(this.sharedDir, 'roster.deb'));
    // Pin the MAC address. Otherwise the bridge changes it when a host leaves.
    runShell(`ip link add ${BRIDGE} address 02:00:00:00:01:00 type bridge
      ip address add ${TEST_ADDRESS}/24 dev ${BRIDGE}; ip link set ${BRIDGE} up`);
  }

  /** `address` must be in the range 10.0.0.1 to 10.0.0.9. With `/` as its root, a host has the local machine's packages. */
  async boot(address: string, root = this.#root): Promise<void> {
    const host = await BootedSystemd.boot(this.sharedDir, root);
    this.#hosts.set(address, host);
    const state = () => host.run('systemctl is-system-running || true').catch(() => '');
    await vi.waitUntil(async () => /running|degraded/.test(await state()), { timeout: 60_000, interval: 200 });
    const [number, ip] = [address.at(-1), `nsenter -t ${host.pid} -n ip`];
    runShell(`ip link add host${number} type veth peer name eth0 address 02:00:00:00:00:0${number} netns ${host.pid}
      ip link set host${number} master ${BRIDGE} up
      ${ip} address add ${address}/24 dev eth0; ${ip} link set eth0 up`);
    writeFileSync(join(this.bin, `root@${address}`), `${host.pid}`);
    await host.run(`hostname host${number}; echo nameserver 127.0.0.1 > /etc/resolv.conf
      rm -f /usr/sbin/policy-rc.d; dpkg --install /opt/program/roster.deb`);
  }

  run(address: string, script: string): Promise<string> {
    return this.#hosts.get(address)!.run(script);
  }

  /** Copies an executable from the local machine, along with any libraries that the host lacks. */
  install(address: string, program: string): void {
    const root = `/proc/${this.#hosts.get(address)!.pid}/root`;
    for (const library of listLibraries(program).filter((path) => !path.includes('/ld-linux')))
      cpSync(library, root + library, { dereference: true, force: false });
    cpSync(program, join(root, 'usr/sbin', basename(program)), { dereference: true });
  }

  /** Disconnects the host before stopping it, so that its peers do not see their connections close. */
  async destroy(address: string): Promise<void> {
    runShell(`ip link delete host${address.at(-1)} 2> /dev/null || true`);
    await this.#hosts.get(address)!.stop();
    this.#hosts.delete(address);
  }

  /** Resolves once systemd has stopped every unit. */
  async powerOff(address: string): Promise<void> {
    await this.#hosts.get(address)!.powerOff();
    await this.destroy(address);
  }

  async readLogs(): Promise<string> {
    const script = 'journalctl --unit "roster*" --lines 20';
    return (await Promise.all([...this.#hosts.values()].map((host) => host.run(script).catch(String)))).join('\n');
  }

  async close(): Promise<void> {
    await Promise.all([...this.#hosts.keys()].map((address) => this.destroy(address)));
    runShell(`ip link delete ${BRIDGE}`);
  }
}
