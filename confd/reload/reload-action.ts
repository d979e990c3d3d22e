/**
 * Ways to reload a service: running a command, signaling a process or container, sending an HTTP request, or signaling
 * or restarting a child process. reload-group.ts decides when to reload.
 */
import { readFile } from 'node:fs/promises';
import { request as httpRequest } from 'node:http';
import { request as httpsRequest, type RequestOptions } from 'node:https';
import { parseEngineAddress } from '../../lib/docker/engine.ts';
import { locateEngine } from '../../lib/docker/locate.ts';
import { toErrorMessage } from '../../lib/log/log.ts';
import { type Command, type CommandResult, formatCommand, runCommand } from '../../lib/process/command.ts';
import { buildTlsOptions } from '../../lib/tls/pem.ts';
import { expandCommandPlaceholders } from './placeholders.ts';
import type { ChildSpec } from './supervised-child.ts';

export type ReloadAction =
  | { readonly kind: 'command'; readonly command: Command }
  | { readonly kind: 'process'; readonly pidFile: string; readonly signal: NodeJS.Signals }
  | { readonly kind: 'container'; readonly name: string; readonly signal: NodeJS.Signals }
  | { readonly kind: 'http'; readonly url: string }
  | ({ readonly kind: 'child' } & ChildSpec);

/** Maximum number of response bytes kept for the log. */
const RESPONSE_BYTES_MAX = 1_024;

/** Describes an action in one line for the log. */
export function describeAction(action: ReloadAction): string {
  if (action.kind === 'command' || action.kind === 'child') return formatCommand(action.command);
  if (action.kind === 'process') return `${action.signal} to the process in ${action.pidFile}`;
  if (action.kind === 'container') return `${action.signal} to container ${action.name}`;
  // The query may contain a token.
  return `POST ${action.url.replace(/\?.*$/s, '?...').replace(/\/\/[^/@]*@/, '//')}`;
}

/** Replaces `{{dest}}` in an action's command. */
export function expandActionPlaceholders(action: ReloadAction, dest: string): ReloadAction {
  return 'command' in action ? { ...action, command: expandCommandPlaceholders(action.command, { dest }) } : action;
}

type DirectAction = Exclude<ReloadAction, { kind: 'command' | 'child' }>;

/** Runs an action to completion. Never rejects. */
export async function runAction(
  action: Exclude<ReloadAction, { kind: 'child' }>,
  timeoutMs: number,
): Promise<CommandResult> {
  if (action.kind === 'command') return runCommand(action.command, timeoutMs);
  try {
    return await runDirectAction(action, timeoutMs);
  } catch (error) {
    return { ok: false, outcome: toErrorMessage(error), output: '' };
  }
}

function runDirectAction(action: DirectAction, timeoutMs: number): Promise<CommandResult> {
  if (action.kind === 'process') return signalProcess(action.pidFile, action.signal);
  if (action.kind === 'http') return post(new URL(action.url), {}, timeoutMs);
  return signalContainer(action.name, action.signal, timeoutMs);
}

async function signalContainer(name: string, signal: NodeJS.Signals, timeoutMs: number): Promise<CommandResult> {
  const { docker, tls: certificates } = locateEngine(process.env);
  const engine = parseEngineAddress(docker, certificates);
  const path = `/containers/${encodeURIComponent(name)}/kill?signal=${signal}`;
  if ('socketPath' in engine) return post(new URL(path, 'http://docker'), engine, timeoutMs);
  const { host, port, basePath = '', tls } = engine;
  const authority = `${host.includes(':') ? `[${host}]` : host}:${port}`;
  return post(
    new URL(`${tls === undefined ? 'http' : 'https'}://${authority}${basePath}${path}`),
    buildTlsOptions(tls),
    timeoutMs,
  );
}

/** A process of another user cannot be signaled, but is running. */
export const isProcessRunning = (pidFile: string): Promise<boolean> =>
  signalProcess(pidFile, 0).then(
    () => true,
    (error: NodeJS.ErrnoException) => error.code === 'EPERM',
  );

async function signalProcess(pidFile: string, signal: NodeJS.Signals | 0): Promise<CommandResult> {
  const content = await readFile(pidFile, 'utf8').catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw error;
    throw new Error(`${pidFile} does not exist; start the service, or correct reload_pid_file`);
  });
  const text = content.trim().split('\n')[0]!;
  const pid = /^\d+$/.test(text) ? Number(text) : 0;
  // PID 0 would signal the renderer's own process group, and PID 1 is init.
  if (pid <= 1) throw new Error(`${pidFile} does not contain a valid process ID`);
  process.kill(pid, signal);
  return { ok: true, outcome: 'sent', output: '' };
}

/** Sends an empty POST request. Any 2xx status counts as success. */
function post(url: URL, options: RequestOptions, timeoutMs: number): Promise<CommandResult> {
  const request = url.protocol === 'https:' ? httpsRequest : httpRequest;
  return new Promise((resolve, reject) => {
    const call = request(url, { method: 'POST', signal: AbortSignal.timeout(timeoutMs), ...options }, (response) => {
      let body = '';
      response.on('data', (chunk: Buffer) => {
        if (body.length < RESPONSE_BYTES_MAX) body += chunk.toString('utf8', 0, RESPONSE_BYTES_MAX - body.length);
      });
      response.on('error', reject);
      response.on('end', () => {
        const { statusCode = 0 } = response;
        resolve({ ok: statusCode >= 200 && statusCode < 300, outcome: `status ${statusCode}`, output: body });
      });
    });
    call.on('error', (error) => {
      reject(error.name === 'AbortError' ? new Error(`no response within ${timeoutMs / 1_000} s`) : error);
    });
    call.end();
  });
}
