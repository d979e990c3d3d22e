import { DEFAULT_ENDPOINT } from '../../../client/flags/connection.ts';
import type { FlagTable } from '../../../lib/flags/table.ts';
import { flag, integer, literal } from '../../../lib/flags/values.ts';

export const CA_VALIDITY_DAYS = 3650;

export const certificateFlags = {
  dir: literal('tls', 'directory for the CAs and certificates'),
  days: integer(365, 1, 36_500, `validity period in days; the default for a CA is ${CA_VALIDITY_DAYS}`),
} as const satisfies FlagTable;

export const revokeOnlyFlags = {
  'keep-current': flag(false, 'revoke only the certificates that are older than the one in --dir'),
  endpoints: literal('', `comma-separated cluster endpoints (default: ${DEFAULT_ENDPOINT})`),
  cacert: literal('', 'CA certificates for verifying the cluster (default: from --dir)'),
  cert: literal('', "client certificate of a user with the root role (default: root's in --dir)"),
  key: literal('', 'private key for --cert'),
  'token-file': literal('', 'file that contains an API token of a user with the root role (or set ROSTER_TOKEN)'),
  user: literal('', 'user with the root role, as NAME or NAME:PASSWORD'),
  'password-file': literal('', 'file that contains the password for --user'),
} as const satisfies FlagTable;

export const revokeFlags = { dir: certificateFlags.dir, ...revokeOnlyFlags } as const satisfies FlagTable;
