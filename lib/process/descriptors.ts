/** Passes inherited file descriptors on to a wrapped command. Node.js marks them close-on-exec at startup. */
import type { StdioOptions } from 'node:child_process';
import { existsSync, readdirSync, readlinkSync } from 'node:fs';
import type { Command } from './process-group.ts';
import { readProcFile } from './process-table.ts';

/** The first descriptor of socket activation; see sd_listen_fds(3). */
const FIRST_DESCRIPTOR = 3;

function readDescriptorTargets(): Map<number, string> {
  const targets = new Map<number, string>();
  for (const name of existsSync('/proc/self/fd') ? readdirSync('/proc/self/fd') : []) {
    try {
      targets.set(Number(name), readlinkSync(`/proc/self/fd/${name}`));
    } catch {
      // The descriptor used to list the directory is already closed.
    }
  }
  return targets;
}

/**
 * Lists the descriptors above standard error that this process has inherited. Call it before opening any file or socket.
 * The runtime's own descriptors are event sources, /dev/null, and pipes of which it holds both ends.
 */
export function listInheritedDescriptors(): number[] {
  const targets = readDescriptorTargets();
  const isRuntimePipe = (target: string): boolean => {
    const ends = [...targets].filter(([, other]) => other === target).map(([descriptor]) => readAccessMode(descriptor));
    return target.startsWith('pipe:') && new Set(ends).size > 1;
  };
  return [...targets]
    .filter(([descriptor]) => descriptor >= FIRST_DESCRIPTOR)
    .filter(([, target]) => !target.startsWith('anon_inode:') && target !== '/dev/null' && !isRuntimePipe(target))
    .map(([descriptor]) => descriptor);
}

function readAccessMode(descriptor: number): number {
  const flags = /^flags:\s*(\d+)/m.exec(readProcFile(process.pid, `fdinfo/${descriptor}`))?.[1] ?? '0';
  return Number.parseInt(flags, 8) & 0b11;
}

/** Gives the command our standard streams and `descriptors`, under the same numbers. */
export function inheritDescriptors(descriptors: readonly number[]): StdioOptions {
  const length = Math.max(FIRST_DESCRIPTOR - 1, ...descriptors) + 1;
  return Array.from({ length }, (_, fd) => (fd < FIRST_DESCRIPTOR || descriptors.includes(fd) ? fd : 'ignore'));
}

/** A process accepts activated sockets only if LISTEN_PID is its own PID, so a shell sets it between fork and exec. */
export function withListenPid(command: readonly string[], env: NodeJS.ProcessEnv): Command {
  if (env.LISTEN_PID !== String(process.pid) || !existsSync('/bin/sh')) return command;
  return ['/bin/sh', '-c', 'export LISTEN_PID=$$; exec "$@"', 'sh', ...command];
}
