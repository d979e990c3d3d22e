/** Explains errors of the store to the operator of an agent. */
import { RosterError } from '../../core/errors.ts';
import { messageOf } from '../../lib/host/log.ts';

/** Returns the reason of a failed call, with advice if there is any. */
export function refusalText(error: unknown, prefixes: readonly string[] = []): string {
  if (!(error instanceof RosterError)) return messageOf(error);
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
