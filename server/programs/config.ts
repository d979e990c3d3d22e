/**
 * `roster config check`: reads the same flags, environment variables, and files as `roster serve`, and prints each
 * flag's value and source. Has no side effects.
 */

import { UsageError } from '../../core/util/usage-error.ts';
import type { Environment } from '../../lib/flags/environment.ts';
import { formatFlagValue } from '../../lib/flags/help.ts';
import type { Flag } from '../../lib/flags/table.ts';
import { loadAuthTokenConfig } from '../api/security/auth-token.ts';
import { redactFlagValue } from '../config/secrets.ts';
import { readServeConfiguration, type ServeConfiguration, serveFlags } from '../config/serve-flags.ts';

export const CONFIG_HELP = `usage: roster config check [flags]

Validates the roster serve configuration without starting a member. Reads the
same flags, environment variables, and files, then prints each flag's value and
source. If the configuration is invalid, prints the error and exits with code 2.
`;

/** Returns the text to print. Throws UsageError. */
export function runConfigCommand(args: readonly string[], environment: Environment): string {
  const [action, ...rest] = args;
  if (action === undefined || /^--?(?:help|h)$/.test(action) || rest.some((arg) => /^--?(?:help|h)$/.test(arg))) {
    return CONFIG_HELP;
  }
  if (action !== 'check')
    throw new UsageError(`unknown command config ${JSON.stringify(action)}; use roster config check`);
  const configuration = readServeConfiguration(rest, environment);
  loadAuthTokenConfig(configuration.flags['auth-token']);
  return formatReport(configuration);
}

function formatReport({ flags, access, origins, ignored, older, warnings }: ServeConfiguration): string {
  const rows = Object.keys(serveFlags).map((name) => {
    const flag: Flag<unknown> = serveFlags[name as keyof typeof serveFlags];
    const value = redactFlagValue(name, formatFlagValue(flag, flags[name as keyof typeof flags])) || "''";
    const origin = origins.get(name);
    const implied = value === (formatFlagValue(flag, flag.initial) || "''") ? 'default' : 'derived from other flags';
    return [`--${name}`, value, origin ?? implied] as const;
  });
  const width = (column: 0 | 1) => Math.max(...rows.map((row) => row[column].length).filter((length) => length <= 48));
  const [names, values] = [width(0), width(1)];
  const lines = rows.map(([name, value, origin]) => `${name.padEnd(names)}  ${value.padEnd(values)}  ${origin}`);
  if (access.rootPassword !== undefined)
    lines.push('ETCD_ROOT_PASSWORD (hidden): used only when bootstrapping a new cluster');
  if (older.length > 0) lines.push(`renamed flags: ${older.join(', ')}`);
  if (ignored.length > 0) lines.push(`ignored flags: ${ignored.join(', ')}`);
  lines.push(...warnings.map((warning) => `warning: ${warning}`));
  return `${lines.join('\n')}\n`;
}
