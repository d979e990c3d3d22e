/** `confirm_reload`: verifies that the service has loaded its files, which delivering a signal does not prove. */
import { DockerEngine, parseEngineAddress } from '../../lib/docker/engine.ts';
import { locateEngine } from '../../lib/docker/locate.ts';
import { toErrorMessage } from '../../lib/log/log.ts';
import type { CommandResult } from '../../lib/process/command.ts';
import { observeHaproxy } from './haproxy/observer.ts';
import { tailContainerLog, tailLocalLog } from './nginx/log.ts';
import { type NginxTarget, observeNginx } from './nginx/observer.ts';
import { readByPidFile, readByProcessGroup, readContainerProcesses } from './nginx/processes.ts';
import type { ChildGroup, Observation } from './observe/observation.ts';

export type NginxLocation =
  | { readonly kind: 'pidFile'; readonly path: string }
  | { readonly kind: 'container'; readonly name: string }
  | { readonly kind: 'child' };

export type Confirmation =
  | { readonly kind: 'nginx'; readonly location: NginxLocation }
  | { readonly kind: 'haproxy'; readonly socket: string }
  /** The reload action's own result serves as the confirmation. */
  | { readonly kind: 'status' };

/** The target of the reload action. */
export interface ReloadTarget {
  /** Whether the action signals the process in a PID file. */
  readonly isPidFile?: boolean;
  readonly child?: ChildGroup | undefined;
}

/**
 * Call this before the reload action, then call the returned function after it. Neither rejects: a service that cannot
 * be observed is still reloaded, but the reload counts as failed.
 */
export async function observeReload(
  confirmation: Confirmation,
  recipient: ReloadTarget,
  timeoutMs: number,
): Promise<Observation> {
  const toFailure = (error: unknown): CommandResult => ({
    ok: false,
    outcome: `cannot confirm the reload: ${toErrorMessage(error)}`,
    output: '',
  });
  try {
    if (confirmation.kind === 'status') return async (sent) => sent;
    const observation = await (confirmation.kind === 'haproxy'
      ? observeHaproxy(confirmation.socket, recipient.child, timeoutMs)
      : observeNginx(locateNginx(confirmation.location, recipient), timeoutMs));
    return (sent) => observation(sent).catch(toFailure);
  } catch (error) {
    return async (sent) => (sent.ok ? toFailure(error) : sent);
  }
}

function locateNginx(location: NginxLocation, { isPidFile = false, child }: ReloadTarget): NginxTarget {
  if (location.kind === 'pidFile') {
    const { path } = location;
    return {
      place: `with the PID in ${path}`,
      read: () => readByPidFile(path),
      tailLog: tailLocalLog,
      signalsMaster: () => isPidFile,
    };
  }
  if (location.kind === 'child') {
    return {
      place: 'under exec_cmd',
      read: async () => readByProcessGroup(child?.pid),
      tailLog: tailLocalLog,
      signalsMaster: ({ pid }) => pid === child?.pid,
      isAlive: () => child?.pid !== undefined,
    };
  }
  const { name } = location;
  const { docker, tls } = locateEngine(process.env);
  const engine = new DockerEngine(parseEngineAddress(docker, tls));
  // A running reload always completes, and each call has its own timeout.
  const { signal } = new AbortController();
  return {
    place: `in container ${name}`,
    read: () => readContainerProcesses(engine, name, signal),
    tailLog: () => tailContainerLog(engine, name, signal),
    signalsMaster: ({ parent }, pids) => !pids.includes(parent),
  };
}
