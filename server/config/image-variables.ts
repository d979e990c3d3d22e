/**
 * Environment variables that etcd container images (bitnami/etcd and similar) use to configure the first start. They
 * have no corresponding flags.
 */
import { UsageError } from '../../core/util/usage-error.ts';
import { readSmallFileSync } from '../../lib/files/read-file.ts';

const PASSWORD_VARIABLE = 'ETCD_ROOT_PASSWORD';
const PASSWORD_FILE_VARIABLE = 'ETCD_ROOT_PASSWORD_FILE';
const ALLOW_NO_AUTH_VARIABLE = 'ALLOW_NONE_AUTHENTICATION';

export const imageVariables = [PASSWORD_VARIABLE, PASSWORD_FILE_VARIABLE, ALLOW_NO_AUTH_VARIABLE] as const;

export interface AuthBootstrapOptions {
  /** The root user's password. A new cluster sets it and enables authentication on first start. */
  readonly rootPassword?: string;
  /** The operator has confirmed that access without authentication is intended. */
  readonly openOnPurpose: boolean;
}

/** Throws UsageError. */
export function readImageVariables(variables: ReadonlyMap<string, string>): AuthBootstrapOptions {
  const openOnPurpose = /^(?:1|yes|true)$/i.test(variables.get(ALLOW_NO_AUTH_VARIABLE)?.trim() ?? '');
  const rootPassword = variables.get(PASSWORD_VARIABLE) ?? readPasswordFile(variables.get(PASSWORD_FILE_VARIABLE));
  return { openOnPurpose, ...(rootPassword === undefined ? {} : { rootPassword }) };
}

/** Containers receive secrets as files. Strips the trailing newline that an editor may have added. */
function readPasswordFile(path: string | undefined): string | undefined {
  if (path === undefined) return undefined;
  let password: string;
  try {
    password = readSmallFileSync(path)
      .toString()
      .replace(/\r?\n$/, '');
  } catch (error) {
    throw new UsageError(`${PASSWORD_FILE_VARIABLE}: ${(error as Error).message}`);
  }
  if (password === '') throw new UsageError(`${PASSWORD_FILE_VARIABLE}: ${path} is empty`);
  return password;
}
