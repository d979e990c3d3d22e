/** Formats store errors for the agent's operator. */
import { RosterError } from '../../core/errors.ts';
import { toErrorMessage } from '../../lib/host/log.ts';

/** Describes why a call failed, with a suggested fix if there is one. */
export function describeStoreError(error: unknown, prefixes: readonly string[] = []): string {
  if (!(error instanceof RosterError)) return toErrorMessage(error);
  switch (error.code) {
    case 'UserEmpty':
      return 'the cluster requires authentication; set --user NAME:PASSWORD, or --cert and --key';
    case 'AuthFailed':
      return 'authentication failed; check --user and --password';
    case 'PermissionDenied':
      return `permission denied: grant the user a role with readwrite permission on ${prefixes.join(' and ') || 'the key prefix'}`;
    default:
      return error.message;
  }
}
