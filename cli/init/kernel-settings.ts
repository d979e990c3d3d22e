/** The kernel settings that a packaged nginx or Caddy needs under load. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { toErrorMessage } from '../../lib/log/log.ts';

/** Early in the order, so that the operator's own files take precedence. */
const SYSCTL_FILE = 'etc/sysctl.d/30-roster.conf';

const SETTINGS = [
  {
    name: 'net.ipv4.tcp_tw_reuse',
    kernelDefault: '2',
    reason: 'A closed connection to an instance would otherwise block its port for a minute.',
  },
  {
    name: 'net.ipv4.tcp_migrate_req',
    kernelDefault: '0',
    reason: 'A reload would otherwise reset the connections that wait to be accepted.',
  },
] as const;

/**
 * Keeps an existing file, and any value that the operator has changed. A failure is only noted, because a container may
 * not change the kernel's settings. Returns the lines to print.
 */
export function setUpKernel(root = '/'): string[] {
  const file = join(root, SYSCTL_FILE);
  const resolveSetting = (name: string): string => join(root, 'proc/sys', ...name.split('.'));
  const supported = SETTINGS.filter(({ name }) => existsSync(resolveSetting(name)));
  if (supported.length === 0 || existsSync(file)) return [];
  try {
    for (const { name, kernelDefault } of supported)
      if (readFileSync(resolveSetting(name), 'utf8').trim() === kernelDefault) writeFileSync(resolveSetting(name), '1');
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, supported.map(({ name, reason }) => `# ${reason}\n${name} = 1\n`).join(''));
    return [`wrote ${file}`];
  } catch (error) {
    const assignments = supported.map(({ name }) => `\n  ${name}=1`).join('');
    return [
      `note: cannot change the kernel's settings (${toErrorMessage(error)}); under load, the proxy needs:${assignments}`,
    ];
  }
}
