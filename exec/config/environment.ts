/** Builds a wrapped command's environment from its configuration. Error messages never include values. */

import { omitToken } from '../../client/flags/token-variable.ts';
import type { Environment } from '../../lib/flags/environment.ts';
import { containsCiphertext } from '../../model/config/encrypted-value.ts';
import { EnvironmentError, toEnvironment } from '../../model/config/environment.ts';
import type { ConfigLayer } from '../../model/config/layers.ts';

/** Linux's size limit for one `NAME=VALUE` string, including the NUL terminator. */
const VARIABLE_BYTES_MAX = 128 * 1024;
/** Half of Linux's usual limit, which also covers the arguments and the inherited variables. */
const TOTAL_BYTES_MAX = 1024 * 1024;
const POINTER_BYTES = 8;

/** Well-known variables that control which code a process runs. The list cannot be exhaustive. */
const PROTECTED_VARIABLES = [
  /^(?:PATH|HOME|SHELL|IFS|PS4|SHELLOPTS|BASHOPTS|BASH_ENV|ZDOTDIR)$/,
  /^(?:LD_\w+|DYLD_\w+|GCONV_PATH|GLIBC_TUNABLES|OPENSSL_(?:CONF|ENGINES|MODULES))$/,
  /^(?:NODE_(?:OPTIONS|PATH)|PYTHON(?:PATH|HOME|STARTUP|USERBASE|WARNINGS)|(?:PERL5?|RUBY)(?:LIB|OPT))$/,
  /^(?:CLASSPATH|JAVA_TOOL_OPTIONS|(?:JDK)?_JAVA_OPTIONS|DOTNET_STARTUP_HOOKS|PHPRC|PHP_INI_SCAN_DIR)$/,
];
const CREDENTIAL_VARIABLE =
  /^ETCDCTL_(?:USER|USERNAME|PASSWORD|PASSWORD_FILE|AUTH_JWT_TOKEN|TOKEN_FILE|JOIN_FILE|CERT|KEY)$/;

export interface EnvironmentRules {
  readonly envPrefix?: string;
  readonly keepCase?: boolean;
  /** Protected variables that the configuration may set. */
  readonly allowEnv?: readonly string[];
  readonly allowEncrypted?: boolean;
  readonly keepCredentials?: boolean;
}

/** The configuration overrides inherited variables. @throws EnvironmentError */
export function buildEnvironment(
  configuration: object,
  inherited: Environment,
  rules: EnvironmentRules,
  layers: readonly ConfigLayer[] = [],
): Environment {
  const variables = Object.entries(omitToken(inherited)).filter(
    ([name]) => rules.keepCredentials || !CREDENTIAL_VARIABLE.test(name),
  );
  let totalBytes = 0;
  for (const [suffix, value] of toEnvironment(configuration, layers, rules.keepCase)) {
    const name = (rules.envPrefix ?? '') + suffix;
    if (PROTECTED_VARIABLES.some((pattern) => pattern.test(name)) && !rules.allowEnv?.includes(name)) {
      throw new EnvironmentError(
        `the configuration sets ${name}, which controls the code that the command runs; rename the key, or use --env-prefix or --allow-env ${name}`,
      );
    }
    if (containsCiphertext(value) && !rules.allowEncrypted) {
      throw new EnvironmentError(
        `${name} is encrypted; provide its key with --secret-key-file, or use --allow-encrypted if the command decrypts it`,
      );
    }
    const bytes = Buffer.byteLength(`${name}=${value}\0`);
    if (bytes > VARIABLE_BYTES_MAX) throw tooLargeError(name, VARIABLE_BYTES_MAX);
    totalBytes += bytes + POINTER_BYTES;
    variables.push([name, value]);
  }
  if (totalBytes > TOTAL_BYTES_MAX) throw tooLargeError('the configuration', TOTAL_BYTES_MAX);
  return Object.fromEntries(variables);
}

function tooLargeError(subject: string, bytesMax: number): EnvironmentError {
  return new EnvironmentError(
    `${subject} exceeds the environment's limit of ${bytesMax / 1024} KiB; render large values to files with roster confd`,
  );
}
