/** The optional programs that make the binary smaller and faster, and the Debian packages that provide them. */
import { spawnSync } from 'node:child_process';

const TARGETS = {
  x64: { cpu: 'x86_64', debian: 'amd64' },
  arm64: { cpu: 'aarch64', debian: 'arm64' },
};

export const canRun = (program, ...args) =>
  spawnSync(program, [...args, '--version'], { stdio: 'ignore' }).status === 0;

export function describeStrip(arch) {
  if (arch === process.arch) return { program: 'strip', packages: 'binutils' };
  const triplet = `${TARGETS[arch].cpu}-linux-gnu`;
  return { program: `${triplet}-strip`, packages: `binutils-${triplet.replace('_', '-')}` };
}

/** `command` is the prefix that runs a binary for `arch`, with the libraries from Debian's cross-compilation packages. */
export function describeEmulator(arch) {
  if (arch === process.arch) return { command: [], libraries: [], packages: 'libstdc++6 libatomic1' };
  const { cpu, debian } = TARGETS[arch];
  const root = `/usr/${cpu}-linux-gnu`;
  return {
    command: [`qemu-${cpu}-static`, '-L', root],
    libraries: [`${root}/lib/libstdc++.so.6`, `${root}/lib/libatomic.so.1`],
    packages: `qemu-user-static libstdc++6-${debian}-cross libatomic1-${debian}-cross`,
  };
}
