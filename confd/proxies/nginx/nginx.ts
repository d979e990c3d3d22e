import { dirname, join } from 'node:path';
import { readFileOrEmpty } from '../../../lib/files/read-file.ts';
import { isAtLeast } from '../common/build.ts';
import { type ProxyBuild, type ProxyDefinition, resolvePidFile } from '../common/setup.ts';
import { differOnlyIn } from '../common/validated-text.ts';
import { findIncludeFault, findOptionFault } from './include-faults.ts';
import { chooseDest, MAIN_FILE, substituteSample } from './main-file.ts';
import { canDefineMaps } from './request-id.ts';
import { findTcpObstacle } from './tcp-routes.ts';
import { formatNginxTemplate, hasMaps, VALIDATED_TEXT } from './template.ts';

function formatCommand(build: ProxyBuild, runDir: string, tempDir = runDir): string[] {
  const log = isAtLeast(build, '1.19.5') ? ['-e', 'stderr'] : [];
  return [build.program, ...log, '-p', tempDir, '-g', `pid "${resolvePidFile(runDir)}";`];
}

export const nginx: ProxyDefinition = {
  label: 'nginx',
  versions: { flag: '-V', pattern: /(?:nginx|openresty)\/(\d+\.\d+\.\d+)/, minimum: '1.18', assumed: '1.22.1' },
  stopSignal: 'SIGQUIT',
  formatTemplate: formatNginxTemplate,
  findIncludeFault,
  findOptionFault,
  findTcpObstacle,
  staysValid: (before, after) => differOnlyIn(VALIDATED_TEXT, before, after),
  canSplit: ({ build, standalone }) =>
    hasMaps(build) && (standalone !== undefined || canDefineMaps(readFileOrEmpty(MAIN_FILE))),
  findTrustRequirement: ({ details }) =>
    details.includes('--with-http_realip_module') && !details.includes('--without-http_geo_module')
      ? undefined
      : 'an nginx with the realip and geo modules',
  findJsonLogRequirement: (build) => (hasMaps(build) ? undefined : 'an nginx with the map module'),
  removeListeners: (config) => `${config.slice(0, config.indexOf('\nlog_format '))}}\n`,

  describePackaged: () => ({
    dest: chooseDest(readFileOrEmpty(MAIN_FILE)),
    fields: {},
    // An included file can only be checked in place.
    shared: { check_cmd: ['nginx', '-t', '-q'], reload_pid_file: '/run/nginx.pid', confirm_reload: 'nginx' },
  }),

  describeStandalone({ runDir, tempDir }, build) {
    const dest = join(runDir, 'nginx.conf');
    const command = formatCommand(build, runDir, tempDir);
    const check = [...command, '-t', '-q', '-c', '{{src}}'];
    return {
      dest,
      fields: { check_cmd: check, reload_pid_file: resolvePidFile(runDir), confirm_reload: 'nginx' },
      command: [...command, '-c', dest],
    };
  },

  describeCheck(sample, dest, { build, standalone }) {
    if (standalone !== undefined)
      return { command: [...formatCommand(build, dirname(sample)), '-t', '-q', '-c', sample] };
    // Relative paths in the configuration start at the main file's directory.
    const main = join(dirname(MAIN_FILE), `.roster-check-${process.pid}.conf`);
    const files = { [main]: substituteSample(readFileOrEmpty(MAIN_FILE), dest, sample) };
    return { command: [build.program, '-t', '-q', '-c', main], files };
  },
};
