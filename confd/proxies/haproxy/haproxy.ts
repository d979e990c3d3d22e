import { existsSync } from 'node:fs';
import { symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { type ProxyDefinition, type ResourceFields, resolvePidFile, resolveSocket } from '../common/setup.ts';
import { DEBIAN_SOCKET, formatHaproxyTemplate } from './template.ts';

/** Other distributions do not create Debian's directory, and HAProxy does not start without its socket. */
const FALLBACK_SOCKET = '/var/lib/haproxy/admin.sock';

const resolveControlFile = (runDir: string): string => join(runDir, 'control.conf');

/** Writes the file that a standalone HAProxy reads before its configuration. */
export function writeControlFile(runDir: string, directives = ''): Promise<void> {
  return writeFile(resolveControlFile(runDir), `global\n${directives}`);
}

/** Makes the next reload replace a deleted socket. HAProxy would keep the one that it has for the same path. */
export async function requestNewSocket(runDir: string): Promise<void> {
  const socket = join(runDir, Date.now().toString(36));
  await writeControlFile(runDir, `  stats socket "${socket}" mode 600 level admin\n`);
  await symlink(socket, resolveSocket(runDir));
}

function describeFields(program: string, pidFile: string, socket: string): ResourceFields {
  return {
    check_cmd: [program, '-c', '-f', '{{src}}'],
    reload_pid_file: pidFile,
    reload_signal: 'SIGUSR2',
    haproxy_socket: socket,
    confirm_reload: 'haproxy',
  };
}

export const haproxy: ProxyDefinition = {
  label: 'HAProxy',
  versions: { flag: '-v', pattern: /Proxy version (\d+\.\d+(?:\.\d+)?)/, minimum: '2.2', assumed: '2.6.12' },
  stopSignal: 'SIGUSR1',
  formatTemplate: formatHaproxyTemplate,
  removeListeners: (config) => config.slice(0, config.indexOf('\ndefaults\n')),

  describePackaged() {
    const isDebian = existsSync(dirname(DEBIAN_SOCKET));
    const fields = describeFields('haproxy', '/run/haproxy.pid', isDebian ? DEBIAN_SOCKET : FALLBACK_SOCKET);
    return { dest: '/etc/haproxy/haproxy.cfg', fields };
  },

  describeStandalone({ runDir, destDir }, { program }) {
    const [dest, pidFile] = [join(destDir, 'haproxy.cfg'), resolvePidFile(runDir)];
    const command = [program, '-W', '-db', '-p', pidFile, '-f', resolveControlFile(runDir), '-f', dest];
    return { dest, fields: describeFields(program, pidFile, resolveSocket(runDir)), command };
  },

  describeCheck: (sample, _dest, { build }) => ({ command: [build.program, '-c', '-f', sample] }),
};
