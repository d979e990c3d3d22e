/** Generates a member's systemd unit for this installation, based on the unit in packaging/systemd. */
import { UsageError } from '../../core/util/usage-error.ts';
import { readPackageFile, resolveRosterCommand } from '../../server/config/package-files.ts';
import { DATA_DIR } from '../../server/programs/setup/addresses.ts';

const UNIT_TEMPLATE_PATH = 'packaging/systemd/roster.service';

export interface UnitOptions {
  readonly configFile: string;
  readonly dataDir: string;
  readonly user: string;
}

export async function renderUnit({ configFile, dataDir, user }: UnitOptions): Promise<string> {
  // Most unit settings cannot escape a newline, so anything after one would be parsed as a directive.
  for (const [flag, value] of Object.entries({ config: configFile, 'data-dir': dataDir })) {
    if (/\p{Cc}/u.test(value)) throw new UsageError(`--${flag} must not contain control characters`);
  }
  if (!/^\w[\w.@-]*\$?$/.test(user)) throw new UsageError(`--user: ${JSON.stringify(user)} is not a valid user name`);
  const command = [...resolveRosterCommand(), 'serve', '--config-file', configFile].map(escapeUnitWord).join(' ');
  const lines = (await readPackageFile(UNIT_TEMPLATE_PATH))
    .toString()
    .replace(/^User=.*$/m, () => `User=${user}`)
    // The configuration file takes the place of these environment variables.
    .replace(/^Environment=ETCD_.*\n/m, '')
    .replace(/^ExecStart=.*$/m, () => `ExecStart=${command}`);
  if (dataDir === DATA_DIR) return lines;
  return lines.replace(
    /^StateDirectory=.*\nStateDirectoryMode=.*$/m,
    () => `ReadWritePaths=${escapeUnitWord(dataDir)}`,
  );
}

/** Whether Roster or Node.js is installed in a directory that `ProtectHome=` hides from the service. */
export function isInstalledInHome(): boolean {
  return resolveRosterCommand().some((file) => /^\/(?:home|root|run\/user)\//.test(file));
}

/** Escapes a word for a unit file, where `%` and `$` are special and spaces separate words. */
function escapeUnitWord(text: string): string {
  const escaped = text.replaceAll('%', '%%').replaceAll('$', '$$$$');
  return /[\s"'\\;]/.test(escaped) ? `"${escaped.replace(/["\\]/g, '\\$&')}"` : escaped;
}
