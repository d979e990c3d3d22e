/** Locates the API server and its credentials, from kubeconfig files or the pod's service account. */
import { existsSync, readFileSync } from 'node:fs';
import { delimiter, dirname, join, resolve } from 'node:path';
import { z } from 'zod';
import { UsageError } from '../../../../core/util/usage-error.ts';
import { decodeText } from '../../../../lib/files/decode-text.ts';
import type { Environment } from '../../../../lib/flags/environment.ts';
import { parseYaml } from '../../../../lib/formats/yaml.ts';
import { toErrorMessage } from '../../../../lib/log/log.ts';
import { formatEndpoint } from '../../../../model/services/instance.ts';

const SERVICE_ACCOUNT_DIRECTORY = '/var/run/secrets/kubernetes.io/serviceaccount';
/** These fields are rejected, because ignoring them would connect through a different route or as a different user. */
const UNSUPPORTED_FIELDS = ['proxy-url', 'auth-provider', 'username', 'as'];

/**
 * A token, key or certificate, either inline or in a file. Files are reread for every request because credentials
 * rotate.
 */
export type CredentialSource = { readonly text: string } | { readonly path: string };

export interface ExecPlugin {
  readonly apiVersion: string;
  readonly command: string;
  readonly args: readonly string[];
  readonly env: Environment;
  readonly provideClusterInfo: boolean;
  readonly installHint: string;
}

export interface ApiAccess {
  /** May include a path, and has no trailing slash. */
  readonly server: string;
  /** Undefined for a service account. */
  readonly context?: string;
  readonly serverName?: string | undefined;
  readonly isInsecure?: boolean;
  readonly ca?: CredentialSource | undefined;
  readonly cert?: CredentialSource | undefined;
  readonly key?: CredentialSource | undefined;
  readonly token?: CredentialSource | undefined;
  readonly exec?: ExecPlugin | undefined;
}

export interface AccessOptions {
  readonly kubeconfig?: string | undefined;
  readonly context?: string | undefined;
  readonly env: Environment;
}

const optionalString = z.string().nullish();
const clusterSchema = z.looseObject({
  server: optionalString,
  'tls-server-name': optionalString,
  'insecure-skip-tls-verify': z.boolean().nullish(),
  'certificate-authority': optionalString,
  'certificate-authority-data': optionalString,
});
const execSchema = z.object({
  apiVersion: z.string(),
  command: z.string(),
  args: z.array(z.coerce.string()).nullish(),
  env: z.array(z.object({ name: z.string(), value: z.coerce.string() })).nullish(),
  installHint: optionalString,
  provideClusterInfo: z.boolean().nullish(),
});
const userSchema = z.looseObject({
  token: optionalString,
  tokenFile: optionalString,
  'client-certificate': optionalString,
  'client-certificate-data': optionalString,
  'client-key': optionalString,
  'client-key-data': optionalString,
  exec: execSchema.nullish(),
});
const fileSchema = z.object({
  'current-context': optionalString,
  contexts: z
    .array(
      z.object({
        name: optionalString,
        context: z.object({ cluster: optionalString, user: optionalString }).nullish(),
      }),
    )
    .nullish(),
  clusters: z.array(z.object({ name: optionalString, cluster: clusterSchema.nullish() })).nullish(),
  users: z.array(z.object({ name: optionalString, user: userSchema.nullish() })).nullish(),
});

type ConfigFile = z.infer<typeof fileSchema> & { readonly path: string };
type OptionalString = z.infer<typeof optionalString>;

/**
 * In order of precedence: `--kubeconfig`, `$KUBECONFIG`, the pod's service account (unless a context is specified),
 * `~/.kube/config`.
 * @throws UsageError
 */
export function findAccess({ kubeconfig, context, env }: AccessOptions): ApiAccess {
  if (kubeconfig !== undefined) return selectContext([readConfig(kubeconfig)], context, env);
  const { KUBECONFIG: list, KUBERNETES_SERVICE_HOST: ip, KUBERNETES_SERVICE_PORT: port = '443', HOME = '/' } = env;
  if (!list && ip && context === undefined) {
    return {
      server: `https://${formatEndpoint({ ip, port: Number(port) })}`,
      ca: { path: join(SERVICE_ACCOUNT_DIRECTORY, 'ca.crt') },
      token: { path: join(SERVICE_ACCOUNT_DIRECTORY, 'token') },
    };
  }
  const paths = list ? list.split(delimiter) : [join(HOME, '.kube/config')];
  const files = paths.filter((path) => existsSync(path)).map(readConfig);
  if (files.length === 0) throw new UsageError(`no kubeconfig found at ${paths.join(' or ')}; set --kubeconfig`);
  return selectContext(files, context, env);
}

function readConfig(path: string): ConfigFile {
  try {
    const [document] = parseYaml(decodeText(readFileSync(path)), { isPlainData: true });
    return { ...fileSchema.parse(document?.data ?? {}), path };
  } catch (error) {
    const issue = error instanceof z.ZodError ? error.issues[0] : undefined;
    const reason = issue ? [issue.path.join('.'), issue.message].filter(Boolean).join(': ') : toErrorMessage(error);
    throw new UsageError(`cannot read kubeconfig ${path}: ${reason}`);
  }
}

/** As in kubectl, the first file that defines a name wins, and paths are relative to that file. */
function selectContext(files: readonly ConfigFile[], contextName: string | undefined, env: Environment): ApiAccess {
  const invalid = (reason: string) =>
    new UsageError(`kubeconfig ${files.map(({ path }) => path).join(delimiter)}: ${reason}`);
  const find = <T extends { name?: OptionalString }>(
    kind: string,
    name: OptionalString,
    list: (file: ConfigFile) => T[],
  ) => {
    const entries = files.flatMap((file) => list(file).map((entry) => ({ ...entry, directory: dirname(file.path) })));
    const found = entries.find((entry) => entry.name === name);
    if (found === undefined) throw invalid(`${kind} "${name ?? ''}" not found`);
    return found;
  };
  const name = contextName ?? files.map((file) => file['current-context']).find(Boolean);
  if (!name) throw invalid('no current context; set --kubernetes-context');
  const { context } = find('context', name, (file) => file.contexts ?? []);
  const { cluster, directory } = find('cluster', context?.cluster, (file) => file.clusters ?? []);
  const account = context?.user ? find('user', context.user, (file) => file.users ?? []) : undefined;
  if (!cluster?.server || !/^https?:\/\//.test(cluster.server) || !URL.canParse(cluster.server)) {
    throw invalid(`the server of context "${name}" must be a URL, such as https://10.0.0.1:6443`);
  }
  const unsupported = UNSUPPORTED_FIELDS.find((field) => cluster[field] || account?.user?.[field]);
  if (unsupported !== undefined) {
    throw invalid(`"${unsupported}" is not supported; connect directly with a token, certificate or exec plugin`);
  }
  return {
    server: cluster.server.replace(/\/+$/, ''),
    context: name,
    serverName: cluster['tls-server-name'] || undefined,
    isInsecure: cluster['insecure-skip-tls-verify'] ?? false,
    ca: fromBase64(cluster['certificate-authority-data']) ?? fromFile(directory, cluster['certificate-authority']),
    ...(account?.user && readUser(account.user, account.directory, env)),
  };
}

function readUser(user: z.infer<typeof userSchema>, directory: string, env: Environment): Partial<ApiAccess> {
  const exec = user.exec ?? undefined;
  return {
    cert: fromBase64(user['client-certificate-data']) ?? fromFile(directory, user['client-certificate']),
    key: fromBase64(user['client-key-data']) ?? fromFile(directory, user['client-key']),
    token: fromFile(directory, user.tokenFile) ?? (user.token ? { text: user.token } : undefined),
    exec: exec && {
      apiVersion: exec.apiVersion,
      command: exec.command.includes('/') ? resolve(directory, exec.command) : exec.command,
      args: exec.args ?? [],
      env: { ...env, ...Object.fromEntries((exec.env ?? []).map(({ name, value }) => [name, value])) },
      installHint: exec.installHint ?? '',
      provideClusterInfo: exec.provideClusterInfo ?? false,
    },
  };
}

const fromBase64 = (data: OptionalString): CredentialSource | undefined =>
  data ? { text: Buffer.from(data, 'base64').toString() } : undefined;

const fromFile = (directory: string, path: OptionalString): CredentialSource | undefined =>
  path ? { path: resolve(directory, path) } : undefined;
