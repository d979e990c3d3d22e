import { spawn } from 'node:child_process';

/**
 * Kills a process group if this process dies, even from SIGKILL, which closes the pipe that a shell is reading. Returns a function
 * that cancels this.
 */
export function attachLifeline(groupId: number): () => void {
  const args = ['-c', 'read -r _ || kill -s KILL -- "-$0"', `${groupId}`];
  const watcher = spawn('/bin/sh', args, { stdio: ['pipe', 'ignore', 'ignore'], detached: true, env: {} });
  // Without a shell, only this protection is lost.
  watcher.on('error', () => {}).stdin?.on('error', () => {});
  return () => void watcher.stdin?.end('\n');
}
