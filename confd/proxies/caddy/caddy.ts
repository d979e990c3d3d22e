import { dirname, join } from 'node:path';
import { shell } from '../../../core/util/shell-words.ts';
import { isAtLeast } from '../common/build.ts';
import { type ProxyDefinition, type ResourceFields, resolvePidFile } from '../common/setup.ts';
import { findBoundaryFault } from '../includes/boundary.ts';
import { GLOBAL } from '../includes/include-files.ts';
import { checkCaddyBoundary } from './boundary.ts';
import { formatCaddyTemplate } from './template.ts';

/** Caddy can exceed the default timeouts with thousands of hosts, which would block every later route change. */
const COMMAND_TIMEOUT = '5m';

function describeFields(program: string): ResourceFields {
  return {
    // `caddy validate` would create a certificate authority in the renderer's home directory.
    check_cmd: `${shell`${program}`} adapt --adapter caddyfile --config {{src}} > /dev/null`,
    check_cmd_timeout: COMMAND_TIMEOUT,
    reload_cmd: [program, 'reload', '--config', '{{dest}}'],
    reload_cmd_timeout: COMMAND_TIMEOUT,
    confirm_reload: 'status',
  };
}

export const caddy: ProxyDefinition = {
  label: 'Caddy',
  versions: { flag: 'version', pattern: /^v?(\d+\.\d+\.\d+)/m, minimum: '2.6.2', assumed: '2.6.2' },
  stopSignal: 'SIGTERM',
  formatTemplate: formatCaddyTemplate,
  findIncludeFault: (texts, build) =>
    /^\s*admin\s/m.test(texts.get(GLOBAL) ?? '')
      ? '"admin" cannot be changed, because reloads depend on it'
      : findBoundaryFault(texts, (text) => checkCaddyBoundary(text, build)),
  findTcpObstacle: () => 'Caddy cannot serve TCP routes; use HAProxy or nginx',
  // Earlier versions believe the first address in the header, which the client chooses.
  findTrustRequirement: (build) => (isAtLeast(build, '2.8') ? undefined : 'Caddy 2.8 or later'),
  // Earlier versions cannot add a field to a log line.
  findJsonLogRequirement: (build) => (isAtLeast(build, '2.8') ? undefined : 'Caddy 2.8 or later'),
  removeListeners: (config) => config.slice(0, config.indexOf('\nhttp://')),

  describePackaged: () => ({ dest: '/etc/caddy/Caddyfile', fields: describeFields('caddy') }),

  describeStandalone({ runDir }, { program }) {
    const dest = join(runDir, 'Caddyfile');
    const command = [program, 'run', '--pidfile', resolvePidFile(runDir), '--config', dest];
    return { dest, fields: describeFields(program), command };
  },

  describeCheck(sample, _dest, { build }) {
    const directories = ['XDG_DATA_HOME', 'XDG_CONFIG_HOME'].map((name) => `${name}=${dirname(sample)}`);
    return {
      command: ['env', ...directories, build.program, 'validate', '--adapter', 'caddyfile', '--config', sample],
    };
  },
};
