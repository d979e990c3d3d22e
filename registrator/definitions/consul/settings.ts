/**
 * Maps Consul agent settings to their Roster equivalents. The agent reads only services and checks from Consul files.
 */

const SETTING_EQUIVALENTS: Readonly<Record<string, string>> = {
  datacenter: '--datacenter',
  node_name: '--hostname',
  node_meta: '--node-meta',
  server: '"roster serve" for the cluster, and --consul-server',
  data_dir: '--state-dir',
  advertise_addr: '--ip',
  bind_addr: '--ip',
  client_addr: '--api and --dns-listen',
  addresses: '--api and --dns-listen',
  ports: '--api and --dns-listen',
  domain: '--dns-domain',
  retry_join: '--endpoints',
  start_join: '--endpoints',
  enable_script_checks: '--api-commands',
  log_level: '--log-level',
  log_json: '--log-format',
  leave_on_terminate: '--on-stop',
  acl: 'Roster users and --api-require-token',
  tls: '--cacert, --cert, --key and --api-cert-file',
  ca_file: '--cacert and --api-trusted-ca-file',
  cert_file: '--cert and --api-cert-file',
  key_file: '--key and --api-key-file',
  verify_incoming: '--api-trusted-ca-file',
  verify_outgoing: '--cacert',
  encrypt: 'TLS for the connection to the cluster',
  telemetry: '/metrics',
  ui: "the cluster's console",
  ui_config: "the cluster's console",
  watches: '"consul watch" or the renderer',
  recursors: 'a resolver that forwards only the Consul domain to the agent',
};

const IGNORED_SETTINGS = new Set([
  'bootstrap',
  'bootstrap_expect',
  'disable_remote_exec',
  'disable_update_check',
  'enable_local_script_checks',
  'node_id',
  'performance',
  'raft_protocol',
  'rejoin_after_leave',
  'retry_interval',
]);

export const isKnownSetting = (name: string): boolean =>
  Object.hasOwn(SETTING_EQUIVALENTS, name) || IGNORED_SETTINGS.has(name);

/** Returns one line for each setting that a migration would lose. Values are omitted because they may be secrets. */
export function describeIgnoredSettings(settings: Readonly<Record<string, unknown>>): string[] {
  return Object.entries(settings)
    .filter(([name, value]) => value !== false && !IGNORED_SETTINGS.has(name))
    .map(([name]) =>
      Object.hasOwn(SETTING_EQUIVALENTS, name)
        ? `setting "${name}" is not read from files; use ${SETTING_EQUIVALENTS[name]!}`
        : `setting ${JSON.stringify(name)} is not supported`,
    );
}
