import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { ROUTE_DEFAULTS } from '../../reload/haproxy/dynamic-backends.ts';
import { type ProxyDefinition, type ResourceFields, resolvePidFile, resolveSocket } from '../common/setup.ts';
import { differOnlyIn } from '../common/validated-text.ts';
import { findBoundaryFault } from '../includes/boundary.ts';
import { checkHaproxyBoundary } from './boundary.ts';
import { findOptionFault } from './option-faults.ts';
import { DEBIAN_SOCKET, formatHaproxyTemplate, VALIDATED_TEXT } from './template.ts';

/** Other distributions do not create Debian's directory, and HAProxy does not start without its socket. */
const FALLBACK_SOCKET = '/var/lib/haproxy/admin.sock';

const DEFAULTS_HEADER = new RegExp(`\\ndefaults(?: ${ROUTE_DEFAULTS})?\\n`);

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
  findIncludeFault: (texts) => findBoundaryFault(texts, checkHaproxyBoundary),
  findOptionFault,
  canSplit: () => true,
  // After a runtime update, only the check would notice that a file of the user's is gone, so that HAProxy could not start again.
  staysValid: (before, after, texts) =>
    texts.size === 0 && !after.includes(' ca-file ') && differOnlyIn(VALIDATED_TEXT, before, after),
  removeListeners: (config) => config.slice(0, config.search(DEFAULTS_HEADER)),

  describePackaged() {
    const isDebian = existsSync(dirname(DEBIAN_SOCKET));
    const fields = describeFields('haproxy', '/run/haproxy.pid', isDebian ? DEBIAN_SOCKET : FALLBACK_SOCKET);
    return { dest: '/etc/haproxy/haproxy.cfg', fields };
  },

  describeStandalone({ runDir }, { program }) {
    const [dest, pidFile] = [join(runDir, 'haproxy.cfg'), resolvePidFile(runDir)];
    const command = [program, '-W', '-db', '-p', pidFile, '-f', dest];
    return { dest, fields: describeFields(program, pidFile, resolveSocket(runDir)), command };
  },

  describeCheck: (sample, _dest, { build }) => ({ command: [build.program, '-c', '-f', sample] }),
};
