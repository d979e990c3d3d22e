/** Formats store errors for the agent's operator. */
import { RosterError } from '../../core/errors.ts';
import { toErrorMessage } from '../../lib/log/log.ts';

/** Describes why a call failed, with a suggested fix if there is one. */
export function describeStoreError(error: unknown, prefixes: readonly string[] = []): string {
  if (!(error instanceof RosterError)) return toErrorMessage(error);
  switch (error.code) {
    case 'UserEmpty':
      return 'the cluster requires authentication; set --user NAME:PASSWORD, or --cert and --key';
    case 'AuthFailed':
      return 'authentication failed; check --user and --password';
    case 'PermissionDenied':
      // Advice to grant the permission would widen every host of the pool, if the join token is another program's.
      return `permission denied: the user needs readwrite permission on ${prefixes.join(' and ') || 'the key prefix'}; use a user or token with the agent preset`;
    default:
      return error.message;
  }
}
