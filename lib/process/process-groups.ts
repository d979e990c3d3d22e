/** The process groups of commands and services. None outlives the renderer. */
import type { ChildProcess } from 'node:child_process';

const running = new Set<ChildProcess>();

/** Signals a child, which leads a group of its own, and everything that it has started. */
export function killGroup(child: ChildProcess, signal: NodeJS.Signals): void {
  try {
    process.kill(-child.pid!, signal);
  } catch {
    // The group has already exited.
  }
}

/** Ends the groups that still run when the process exits, for example at a second SIGTERM. */
function endRunning(): void {
  for (const child of running) killGroup(child, 'SIGTERM');
}

export function noteStarted(child: ChildProcess): void {
  if (running.size === 0) process.on('exit', endRunning);
  running.add(child);
}

export function noteEnded(child: ChildProcess): void {
  running.delete(child);
  if (running.size === 0) process.off('exit', endRunning);
}
