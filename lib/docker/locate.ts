/**
 * Locates the container engine the way the Docker CLI does, falling back to the well-known Docker and Podman sockets.
 */

import { createHash } from 'node:crypto';
import { accessSync, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import type { Pem } from '../tls/pem.ts';
import { readPemFiles } from '../tls/pem-files.ts';
import { EngineError, parseEngineAddress } from './engine.ts';

const DEFAULT_SOCKET_PATHS = ['/var/run/docker.sock', '/tmp/docker.sock', '/run/podman/podman.sock'];

export interface LocatedEngine {
  /** An address for `parseEngineAddress`. */
  readonly docker: string;
  readonly tls?: Pem;
}

type Environment = Readonly<Record<string, string | undefined>>;

/**
 * Returns the engine named by `explicit`, DOCKER_HOST or DOCKER_CONTEXT. Otherwise returns the first socket that
 * exists, trying system sockets before those of engines that run as this user. Falls back to Docker's current context
 * if there is no socket.
 * @throws EngineError if the address is invalid, or a context or certificate cannot be read
 */
export function locateEngine(env: Environment, explicit?: string, find = findFirstSocket): LocatedEngine {
  const { DOCKER_HOST: host, DOCKER_CONTEXT: context, DOCKER_TLS_VERIFY: verify, XDG_RUNTIME_DIR: run } = env;
  const configDirectory = env.DOCKER_CONFIG || join(homedir(), '.docker');
  const docker = explicit || host;
  if (docker) {
    const overTcp = 'host' in parseEngineAddress(docker);
    return verify && overTcp ? { docker, tls: readTls(env.DOCKER_CERT_PATH || configDirectory) } : { docker };
  }
  if (context && context !== 'default') return readContext(configDirectory, context);
  const userSockets = run ? [join(run, 'docker.sock'), join(run, 'podman/podman.sock')] : [];
  const socket = find([...DEFAULT_SOCKET_PATHS, ...userSockets]);
  if (socket !== undefined) return { docker: socket };
  const current = context ? undefined : readCurrentContext(configDirectory);
  return current === undefined ? { docker: DEFAULT_SOCKET_PATHS[0]! } : readContext(configDirectory, current);
}

/** Falls back to a socket in a directory that this user cannot access, so that the log names the right socket. */
function findFirstSocket(paths: readonly string[]): string | undefined {
  let inaccessible: string | undefined;
  for (const path of paths) {
    try {
      accessSync(path);
      return path;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'EACCES') inaccessible ??= path;
    }
  }
  return inaccessible;
}

function readCurrentContext(configDirectory: string): string | undefined {
  try {
    const { currentContext: name } = JSON.parse(readFileSync(join(configDirectory, 'config.json'), 'utf8'));
    return typeof name === 'string' && name !== '' && name !== 'default' ? name : undefined;
  } catch {
    return undefined;
  }
}

function readContext(configDirectory: string, name: string): LocatedEngine {
  const id = createHash('sha256').update(name).digest('hex');
  try {
    const meta = JSON.parse(readFileSync(join(configDirectory, 'contexts/meta', id, 'meta.json'), 'utf8'));
    const docker: unknown = meta?.Endpoints?.docker?.Host;
    if (typeof docker !== 'string') throw new Error('the context has no Docker endpoint');
    const tls = 'host' in parseEngineAddress(docker) ? readContextTls(configDirectory, id) : undefined;
    return tls === undefined ? { docker } : { docker, tls };
  } catch (error) {
    const reason = (error as Error).message;
    throw new EngineError(`cannot use Docker context "${name}": ${reason}; set the address with --docker`);
  }
}

/** A context without certificates is used without TLS. */
function readContextTls(configDirectory: string, id: string): Pem | undefined {
  try {
    return readTls(join(configDirectory, 'contexts/tls', id, 'docker'));
  } catch {
    return undefined;
  }
}

function readTls(directory: string): Pem {
  try {
    const [ca, cert, key] = ['ca', 'cert', 'key'].map((name) => join(directory, `${name}.pem`));
    return readPemFiles({ ca, cert, key });
  } catch (error) {
    throw new EngineError(
      `cannot read a certificate for the Docker engine: ${((error as Error).cause as Error).message}; set DOCKER_CERT_PATH to the directory that contains ca.pem, cert.pem and key.pem, or unset DOCKER_TLS_VERIFY`,
    );
  }
}
