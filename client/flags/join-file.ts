/** The `--join-file` setting, which replaces all other credentials and TLS settings. */
import { UsageError } from '../../core/util/usage-error.ts';
import type { Environment } from '../../lib/flags/environment.ts';
import type { AuthSettings, TlsSettings } from './connection.ts';

export const JOIN_FILE_HELP =
  "file that contains a join token; enrolls this host, and supplies the cluster's endpoints and CA";

export interface JoinFlags {
  readonly joinFile?: string | undefined;
}

/**
 * ETCDCTL_JOIN_FILE applies only if `flags` has no credential or TLS setting. A join file overrides the other variables.
 * @throws UsageError if the flags contradict each other
 */
export function selectJoinFile(
  flags: JoinFlags & AuthSettings & TlsSettings,
  environment: Environment,
): string | undefined {
  const { joinFile, user, passwordFile, authJwtToken, tokenFile, cacert, cert, key, insecureSkipTlsVerify } = flags;
  const hasOthers = [user, passwordFile, authJwtToken, tokenFile, cacert, cert, key, insecureSkipTlsVerify].some(
    Boolean,
  );
  if (!hasOthers) return joinFile || environment.ETCDCTL_JOIN_FILE || undefined;
  if (joinFile) throw new UsageError('--join-file cannot be combined with other credentials or TLS settings');
  return undefined;
}
