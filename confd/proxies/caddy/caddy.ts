import { dirname, join } from 'node:path';
import { shell } from '../../../core/util/shell-words.ts';
import { formatDuration } from '../../../lib/flags/duration.ts';
import { sleep } from '../../../lib/host/wait.ts';
import { describeCommandFailure, runCommand } from '../../../lib/process/command.ts';
import { type ProxyBuild, type ProxyDefinition, type ResourceFields, resolvePidFile } from '../common/setup.ts';
import { formatCaddyTemplate } from './template.ts';

/** Caddy can exceed the default timeouts with thousands of hosts, which would block every later route change. */
const COMMAND_TIMEOUT_MS = 300_000;
const COMMAND_TIMEOUT = formatDuration(COMMAND_TIMEOUT_MS);
const RETRY_MS = 100;

/** Caddy writes its PID file and opens its socket before it listens, so only a reload shows that it serves `dest`. */
export async function waitUntilServing({ program }: ProxyBuild, dest: string, signal: AbortSignal): Promise<void> {
  for (const endMs = performance.now() + COMMAND_TIMEOUT_MS; ; await sleep(RETRY_MS, signal)) {
    const result = await runCommand([program, 'reload', '--config', dest], COMMAND_TIMEOUT_MS, signal);
    if (result.ok) return;
    if (signal.aborted || performance.now() >= endMs) throw new Error(describeCommandFailure('caddy reload', result));
  }
}

function describeFields(program: string): ResourceFields {
  return {
    // `caddy validate` would create a certificate authority in the renderer's home directory.
    check_cmd: `${shell`${program}`} adapt --adapter caddyfile --config {{src}} > /dev/null`,
    check_cmd_timeout: COMMAND_TIMEOUT,
    reload_cmd: [program, 'reload', '--config', '{{dest}}'],
    reload_cmd_timeout: COMMAND_TIMEOUT,
    confirm_reload: 'status',
    rollback: true,
  };
}

export const caddy: ProxyDefinition = {
  label: 'Caddy',
  versions: { flag: 'version', pattern: /^v?(\d+\.\d+\.\d+)/m, minimum: '2.6.2', assumed: '2.6.2' },
  stopSignal: 'SIGTERM',
  formatTemplate: formatCaddyTemplate,
  removeListeners: (config) => config.slice(0, config.indexOf('\nhttp://')),

  describePackaged: () => ({ dest: '/etc/caddy/Caddyfile', fields: describeFields('caddy') }),

  describeStandalone({ runDir, destDir }, { program }) {
    const dest = join(destDir, 'Caddyfile');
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
