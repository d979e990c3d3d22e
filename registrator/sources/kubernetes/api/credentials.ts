/** Supplies the current token and certificates for each request. */
import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import type { RequestOptions } from 'node:https';
import { z } from 'zod';
import { UsageError } from '../../../../core/util/usage-error.ts';
import { buildServerNameOptions } from '../../../../lib/tls/server-name.ts';
import { buildTrustOptions } from '../../../../lib/tls/trust-anchors.ts';
import { parseObjectOrEmpty } from '../../../../model/json.ts';
import {
  type AccessOptions,
  type ApiAccess,
  type CredentialSource,
  type ExecPlugin,
  findAccess,
} from './kubeconfig.ts';

const PLUGIN_TIMEOUT_MS = 30_000;
const PLUGIN_OUTPUT_BYTES_MAX = 1 << 20;
const PLUGIN_ERROR_CHARS_MAX = 500;
/**
 * Minimum interval between plugin runs after a failure or rejected credentials. Plugins are often slow Python programs,
 * so they should not run on every retry.
 */
const PLUGIN_RETRY_MS = 5_000;
/** Credentials are refreshed this long before they expire. */
const EXPIRY_MARGIN_MS = 10_000;

const optionalString = z.string().nullish();
const statusSchema = z
  .object({
    token: optionalString,
    clientCertificateData: optionalString,
    clientKeyData: optionalString,
    expirationTimestamp: optionalString,
  })
  .refine((status) => status.token || (status.clientCertificateData && status.clientKeyData));
type PluginStatus = z.infer<typeof statusSchema>;

export class KubeCredentials {
  readonly #options: AccessOptions;
  readonly #closeController = new AbortController();
  #access: ApiAccess;
  /** The latest exec plugin run. The promise is cached so that concurrent requests share one run. */
  #lastPluginRun: { readonly status: Promise<PluginStatus>; readonly startedMs: number; expiresMs: number } | undefined;

  /** @throws UsageError */
  constructor(options: AccessOptions) {
    this.#access = findAccess(options);
    // `kubectl config use-context` must not move a running agent to another cluster.
    this.#options = { ...options, context: this.#access.context };
  }

  get server(): string {
    return this.#access.server;
  }

  async read(): Promise<Omit<RequestOptions, 'headers'> & { token?: string | undefined }> {
    const access = this.#access;
    // Like kubectl, never send credentials over plain HTTP.
    if (!access.server.startsWith('https:')) return {};
    const [ca, cert, key, token] = await Promise.all(
      [access.ca, access.cert, access.key, access.token].map(loadCredential),
    );
    // A static token or client certificate takes precedence over the exec plugin.
    const issued = access.exec && !token && !cert ? await this.#getPluginCredentials(access.exec, ca) : undefined;
    return {
      ...(ca && buildTrustOptions(ca)),
      cert: issued?.clientCertificateData || cert,
      key: issued?.clientKeyData || key,
      token: (issued?.token ?? token)?.trim(),
      ...buildServerNameOptions(access.serverName),
      rejectUnauthorized: !access.isInsecure,
    };
  }

  /** Reloads the credentials after the server rejects them, in case they have been rotated. */
  renew(): void {
    if (this.#lastPluginRun) this.#lastPluginRun.expiresMs = this.#lastPluginRun.startedMs + PLUGIN_RETRY_MS;
    try {
      const access = findAccess(this.#options);
      if (access.server === this.server) this.#access = access;
    } catch (error) {
      // The file may be partially written. The next rejection reloads it.
      if (!(error instanceof UsageError)) throw error;
    }
  }

  close(): void {
    this.#closeController.abort();
  }

  #getPluginCredentials(plugin: ExecPlugin, ca: string | undefined): Promise<PluginStatus> {
    if (this.#lastPluginRun !== undefined && Date.now() < this.#lastPluginRun.expiresMs)
      return this.#lastPluginRun.status;
    const cluster = { server: this.server, 'certificate-authority-data': ca && Buffer.from(ca).toString('base64') };
    const status = runPlugin(plugin, cluster, this.#closeController.signal);
    const issued = { status, startedMs: Date.now(), expiresMs: Number.POSITIVE_INFINITY };
    this.#lastPluginRun = issued;
    status.then(
      ({ expirationTimestamp }) => {
        if (expirationTimestamp) issued.expiresMs = Date.parse(expirationTimestamp) - EXPIRY_MARGIN_MS;
      },
      () => {
        issued.expiresMs = Date.now() + PLUGIN_RETRY_MS;
      },
    );
    return status;
  }
}

async function loadCredential(material: CredentialSource | undefined): Promise<string | undefined> {
  return material && ('text' in material ? material.text : readFile(material.path, 'utf8'));
}

/** Errors never include the arguments or stdout, which may contain secrets. */
function runPlugin(plugin: ExecPlugin, cluster: object, signal: AbortSignal): Promise<PluginStatus> {
  const { apiVersion, command, args } = plugin;
  const spec = { interactive: false, ...(plugin.provideClusterInfo && { cluster }) };
  const env = { ...plugin.env, KUBERNETES_EXEC_INFO: JSON.stringify({ apiVersion, kind: 'ExecCredential', spec }) };
  const limits = { timeout: PLUGIN_TIMEOUT_MS, maxBuffer: PLUGIN_OUTPUT_BYTES_MAX, killSignal: 'SIGKILL' } as const;
  return new Promise((resolve, reject) => {
    const child = execFile(command, args, { env, signal, ...limits }, (error, stdout, stderr) => {
      const { data } = statusSchema.safeParse(parseObjectOrEmpty(stdout).status);
      if (error === null && data !== undefined) return resolve(data);
      const outcome = error === null ? 'returned no credentials' : `failed (${error.code ?? error.signal})`;
      const output = (error?.code === 'ENOENT' ? plugin.installHint : stderr).trim().slice(-PLUGIN_ERROR_CHARS_MAX);
      reject(new Error(`exec plugin ${command} ${outcome}${output && `: ${output}`}`));
    });
    child.stdin?.end();
  });
}
