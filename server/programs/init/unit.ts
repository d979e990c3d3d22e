/** Makes the systemd unit of a member from the one in packaging/systemd, for this installation. */
import { readPackageFile, rosterCommand } from '../../config/package-files.ts';
import { DATA_DIR } from '../setup/addresses.ts';

const UNIT = 'packaging/systemd/roster.service';

export interface UnitOptions {
  readonly configFile: string;
  readonly dataDir: string;
  readonly user: string;
}

export async function unitText({ configFile, dataDir, user }: UnitOptions): Promise<string> {
  const command = [...rosterCommand(), 'serve', '--config-file', configFile].map(unitWord).join(' ');
  const lines = (await readPackageFile(UNIT))
    .toString()
    .replace(/^User=.*$/m, () => `User=${user}`)
    // The configuration file replaces variables.
    .replace(/^Environment=ETCD_.*\n/m, '')
    .replace(/^ExecStart=.*$/m, () => `ExecStart=${command}`);
  if (dataDir === DATA_DIR) return lines;
  return lines.replace(/^StateDirectory=.*\nStateDirectoryMode=.*$/m, () => `ReadWritePaths=${unitWord(dataDir)}`);
}

/** The folders that `ProtectHome=` hides from the service. */
export function isInHome(): boolean {
  return rosterCommand().some((file) => /^\/(?:home|root|run\/user)\//.test(file));
}

/** In a unit, `%` and `$` have a meaning, and spaces separate words. */
function unitWord(text: string): string {
  const escaped = text.replaceAll('%', '%%').replaceAll('$', '$$$$');
  return /[\s"'\\;]/.test(escaped) ? `"${escaped.replace(/["\\]/g, '\\$&')}"` : escaped;
}
