/**
 * Descriptions of container settings and Kubernetes annotations, keyed as the parser keys them. The parser looks
 * settings up by name, so a test compares these tables with the names that it reads.
 */
import { CHECK_DEFAULTS } from '../../../health-checks/check.ts';
import { DEFAULT_STATUS_RANGES, formatStatuses } from '../../../health-checks/statuses.ts';
import { formatDuration } from '../../../lib/flags/duration.ts';
import { INSTANCE_ROUTES_MAX } from '../../../model/routes/route.ts';
import { READS_MAX } from '../../../model/services/reads.ts';
import { LABEL_CHECK_DEFAULTS } from '../../../registrator/definitions/labels/checks.ts';
import type { AddressMode } from '../../../registrator/sources/kubernetes/address-modes.ts';

interface Setting {
  /** Markdown. */
  readonly fallback?: string;
  readonly description: string;
}

export type LabelTable = Readonly<Record<string, Setting>>;

const tags: Setting = {
  description: "Comma-separated tags. Escape a literal comma as `\\,`. The agent's `--tags` are appended.",
};
const ignore: Setting = { fallback: '`false`', description: 'Skips the port.' };

export const REGISTRATION_SETTINGS: LabelTable = {
  name: {
    fallback: 'The image name, for one [Compose project](agent-rules.md#compose-projects)',
    description: `The service name, or several comma-separated names. If the same name applies to several ports, the
      agent appends \`-<port>\` (\`--port-suffix\`). With \`--explicit\`, ports without this setting are skipped.`,
  },
  id: {
    fallback: '`<hostname>:<container>:<port>`, plus `:<protocol>` unless TCP',
    description: `Identifies the instance within its service. An explicit ID is cluster-wide and moves to the node that
      registered it last, unless it starts with its current node's name and a colon.`,
  },
  tags,
  ignore,
  address: {
    fallback: "The agent's `--address`",
    description: `Comma-separated [rules](agent-rules.md#address-rules) that select the address to register, such as
      \`network:backend,host\`. The first match wins.`,
  },
  addresses: {
    fallback: "The agent's `--tagged-address`",
    description: `Additional addresses as \`TAG=RULES\`, separated by semicolons, such as \`lan=host;wan=203.0.113.7\`.
      They extend the agent's rules, and override those with the same tag.`,
  },
};

export const ATTRIBUTE_SETTINGS: LabelTable = {
  weight: {
    fallback: '`1`',
    description: "The instance's relative share of traffic, as a non-negative integer. An invalid value counts as 1.",
  },
  priority: {
    fallback: '`1`',
    description: `Failover order. xDS clients use the reachable instances with the lowest value, and SRV records
      include it.`,
  },
  zone: {
    description: 'The location of the instance. xDS clients prefer their own zone, and templates can filter by it.',
  },
  hold: {
    fallback: '`true`',
    description: `Controls [outage protection](../outages.md). A duration such as \`5m\` holds the instance for that
      time without probes. \`false\`, or any other value except \`true\`, turns holding off.`,
  },
};

export const DEPENDENCY_SETTINGS: LabelTable = {
  reads: {
    description: `Up to ${READS_MAX} comma-separated keys and prefixes (ending in \`/\`) that the service depends on. The
      console shows them. The value is also kept as an attribute.`,
  },
};

export const ROUTE_SYNTAX = `A route is \`HOST\`, \`HOST/PATH\` or \`/PATH\`, and a host may start with \`*.\`. It may be
      followed by the [options](route-rules.md#options) \`:strip\`, \`:sticky\`, \`:grpc\`, \`:https\`, \`:timeout=DURATION\` and
      \`:use=NAME\`. An instance is limited to ${INSTANCE_ROUTES_MAX} routes. An invalid route is not served, and the service is still registered.`;

export const ROUTE_SETTINGS: LabelTable = {
  route: { description: `Comma-separated HTTP routes to the port. ${ROUTE_SYNTAX}` },
};

export const CHECK_SETTINGS: LabelTable = {
  check_http: { description: 'Requests this path, such as `/health`. Passes if the response status is accepted.' },
  check_https: { description: 'Requests this path over TLS. Passes if the response status is accepted.' },
  check_tcp: { fallback: '`false`', description: 'Connects to the port. Passes if the connection succeeds.' },
  check_grpc: {
    fallback: '`false`',
    description: 'Calls the gRPC health service for the whole server. Passes if it reports `SERVING`.',
  },
  check_script: {
    description: `Runs a \`/bin/sh\` script inside the container, with the registered address in \`SERVICE_IP\` and
      \`SERVICE_PORT\`. Passes if it exits with 0. It is killed on timeout.`,
  },
  check_cmd: { description: 'An alias for `SERVICE_CHECK_SCRIPT`. Ignored if both are set.' },
  check_ttl: {
    description: "Passes if a heartbeat arrived through the agent's API within this duration, of at least 1 second.",
  },
  check_interval: {
    fallback: `\`${formatDuration(LABEL_CHECK_DEFAULTS.interval)}\``,
    description: 'Time between checks, at least 100 ms. Until a check first passes, it runs at least once a second.',
  },
  check_timeout: {
    fallback: `\`${formatDuration(LABEL_CHECK_DEFAULTS.timeout)}\``,
    description: 'Time limit per check, at least 10 ms.',
  },
  check_rise: {
    fallback: `\`${CHECK_DEFAULTS.rise}\``,
    description: 'Consecutive successes to become healthy, from 1 to 99.',
  },
  check_fall: {
    fallback: `\`${LABEL_CHECK_DEFAULTS.fall}\``,
    description:
      'Consecutive failures to become unhealthy, from 1 to 99. A failing heartbeat takes effect immediately.',
  },
  check_grace: {
    fallback: `\`${formatDuration(CHECK_DEFAULTS.graceMs)}\``,
    description: 'Startup period in which failures are ignored. It ends when the check first passes.',
  },
  check_initial_status: {
    description: `With \`passing\`, the instance is healthy until a check fails. Otherwise, it receives no traffic until
      its checks pass.`,
  },
  check_http_method: { fallback: '`GET`', description: 'The request method for `SERVICE_CHECK_HTTP`.' },
  check_https_method: { fallback: '`GET`', description: 'The request method for `SERVICE_CHECK_HTTPS`.' },
  check_accept_status: {
    fallback: `\`${formatStatuses(DEFAULT_STATUS_RANGES)}\``,
    description: 'Status codes and ranges that pass an HTTP check, such as `200-299,404`. Redirects are not followed.',
  },
  check_grpc_use_tls: { fallback: '`false`', description: 'Encrypts the connection of the gRPC check.' },
  check_tls_server_name: { description: 'The name to send as SNI and to verify in the certificate.' },
  check_tls_skip_verify: { fallback: '`false`', description: 'Accepts any server certificate.' },
};

export const ANNOTATIONS: LabelTable = {
  register: {
    fallback: '`"false"`',
    description: 'Set to `"true"` to register the Service. It must be an annotation, not a label, and takes no port.',
  },
  name: {
    fallback: "The Service's name",
    description: `The service name, or several comma-separated names. If it applies to several ports, the agent appends
      \`-<port>\` (\`--port-suffix\`). Set \`roster.80.name\` to keep a name stable when a port is added.`,
  },
  tags,
  ignore,
  address: { fallback: '`--kubernetes-address`', description: 'Selects which addresses to register; see below.' },
};

export const ADDRESS_MODE_INSTANCES: Readonly<Record<AddressMode, string>> = {
  pod: 'Endpoint (the default)',
  'node-port': 'Node with an endpoint, preferring its internal IP',
  'load-balancer': 'Load balancer IP; hostnames are not supported',
};
