/** Descriptions of the fields in native service files. */
import { CHECK_DEFAULTS, CHECK_INTERVAL_MIN_MS } from '../../../health-checks/check.ts';
import { DEFAULT_STATUS_RANGES, formatStatuses } from '../../../health-checks/statuses.ts';
import { formatDuration } from '../../../lib/flags/duration.ts';
import { PROTOCOLS } from '../../../model/services/instance.ts';
import { NAME_CHARS_MAX } from '../../../model/services/name-rules.ts';
import { OVERRIDE_WEIGHT_MAX } from '../../../model/services/override.ts';
import { READ_KEY_MAX, READS_MAX } from '../../../model/services/reads.ts';
import { FIELD_ALIASES, FIELD_SHAPES } from '../../../registrator/definitions/native/definition.ts';
import { type FieldDescriptions, type FieldTable, formatChoices } from './field.ts';
import { ROUTE_SYNTAX } from './label-settings.ts';

const service: FieldDescriptions<typeof FIELD_SHAPES.service> = {
  name: {
    type: 'string',
    description: `The service name that clients look up. Names and IDs are limited to ${NAME_CHARS_MAX} characters and
      cannot contain \`/\` or control characters. Use only letters, digits, \`.\`, \`_\`, \`:\` and \`-\`, because
      proxies reject most other characters.`,
  },
  port: {
    type: 'integer or `"none"`',
    description: `The port that clients connect to, from 1 to 65535. A service with \`"none"\` appears only in the
      \`json\` layout. Its HTTP checks need a full URL, its TCP checks need \`host:port\`, and it cannot have gRPC checks.`,
  },
  id: {
    type: 'string',
    fallback: '`<hostname>:<name>:<port>`, plus `:<protocol>` unless TCP',
    description: `Identifies the instance within its service. An explicit ID is cluster-wide and moves to the node that
      registered it last, unless it starts with its current node's name and a colon.`,
  },
  ip: {
    type: 'string',
    fallback: "The host's address",
    description: 'The IPv4 or IPv6 address to register. Hostnames and addresses with a zone (`%`) are rejected.',
  },
  protocol: {
    type: formatChoices(PROTOCOLS),
    default: 'tcp',
    examples: PROTOCOLS,
    description: 'The transport protocol of the port. A protocol other than TCP is also added as a tag.',
  },
  tags: {
    type: 'list of strings',
    description: `Labels that clients can filter by, as a list or a comma-separated string. In a string, escape a
      literal comma as \`\\,\`. The agent's \`--tags\` are appended.`,
  },
  routes: {
    type: 'list of strings',
    description: `HTTP routes to the service, as a list or a comma-separated string. ${ROUTE_SYNTAX}`,
  },
  attrs: {
    type: 'map',
    description: `Metadata with string, number or boolean values. Names are lowercased, and values are stored as
      strings. Roster itself interprets \`weight\`, \`priority\`, \`zone\` and \`hold\`.`,
  },
  weight: {
    type: 'integer',
    fallback: 'The `weight` attribute, or 1',
    description: `The instance's relative share of traffic, from 0 to ${OVERRIDE_WEIGHT_MAX}. Overrides the \`weight\`
      attribute.`,
  },
  reads: {
    type: 'list of strings',
    description: `Keys and prefixes (ending in \`/\`) that the service depends on, as a list or a comma-separated
      string. The console shows them. Limited to ${READS_MAX} entries of ${READ_KEY_MAX} characters each.`,
  },
  addresses: {
    type: 'map',
    description: `Additional addresses for clients on other networks, keyed by tag, such as
      \`{ lan = "10.1.0.7:80" }\`. Each value is an address, \`address:port\`, or a table with \`address\` and
      \`port\`.`,
  },
  check: {
    type: 'table or list of tables',
    description: 'Health checks. The instance is healthy only while all of them pass.',
  },
};

const check: FieldDescriptions<typeof FIELD_SHAPES.check> = {
  http: {
    type: 'string',
    description: `Requests a path on the registered address, such as \`"/health"\`, or a full HTTP or HTTPS URL. Passes
      if the response status is accepted.`,
  },
  tcp: {
    type: '`true` or string',
    description: 'Connects to the registered address (`true`) or to `"host:port"`. Passes if the connection succeeds.',
  },
  grpc: {
    type: '`true` or string',
    description: `Calls the gRPC health service at the registered address, for the whole server (\`true\`) or for the
      named service. Passes if it reports \`SERVING\`.`,
  },
  command: {
    type: 'list of strings',
    description: `Runs an executable with arguments on the agent's host, without a shell. Passes if it exits with 0.
      It is killed on timeout.`,
  },
  ttl: {
    type: 'duration',
    description: "Passes if a heartbeat arrived through the agent's API within this time, from 1 second to 35 days.",
  },
  interval: {
    type: 'duration',
    default: formatDuration(CHECK_DEFAULTS.intervalMs),
    description: `Time between checks, from ${CHECK_INTERVAL_MIN_MS} ms to 1 hour. Until a check first passes, it runs
      at least once a second.`,
  },
  timeout: {
    type: 'duration',
    default: formatDuration(CHECK_DEFAULTS.timeoutMs),
    description: 'Time limit per check, from 10 ms to 1 hour. The default differs with `consul`.',
  },
  rise: {
    type: 'integer',
    default: CHECK_DEFAULTS.rise,
    description: 'Consecutive successes to become healthy, from 1 to 100.',
  },
  fall: {
    type: 'integer',
    default: CHECK_DEFAULTS.fall,
    description:
      'Consecutive failures to become unhealthy, from 1 to 100. A failing heartbeat takes effect immediately.',
  },
  grace: {
    type: 'duration',
    default: formatDuration(CHECK_DEFAULTS.graceMs),
    description: 'Startup period in which failures are ignored, up to 1 hour. It ends when the check first passes.',
  },
  initial: {
    type: 'string',
    default: 'starting',
    description: `The state before the first result. With \`"starting"\`, the instance receives no traffic until the
      check passes. With \`"up"\`, it is healthy until the check fails. Consul's \`"passing"\` and \`"warning"\` mean
      \`"up"\`, and \`"critical"\` means \`"starting"\`.`,
  },
  method: { type: 'string', default: 'GET', description: 'The request method of an HTTP check, such as `"HEAD"`.' },
  headers: {
    type: 'map',
    description: `Request headers of an HTTP check, such as \`{ Host = "shop.example" }\`. A list of values is joined
      with commas.`,
  },
  accept_status: {
    type: 'string or integer',
    default: formatStatuses(DEFAULT_STATUS_RANGES),
    description: `Status codes and ranges that pass an HTTP check, such as \`"200-299,404"\`. Redirects are not
      followed. The default differs with \`consul\`.`,
  },
  tls: {
    type: 'boolean',
    default: false,
    description: 'Uses TLS for a TCP or gRPC check, or HTTPS for an `http` path. A full URL keeps its own scheme.',
  },
  tls_server_name: {
    type: 'string',
    fallback: "The check's host",
    description: 'The name to send as SNI and to verify in the certificate.',
  },
  tls_skip_verify: { type: 'boolean', default: false, description: 'Accepts any server certificate.' },
  consul: {
    type: 'boolean',
    fallback: '`true` if the check uses `args` or a full URL',
    description: `Applies Consul's rules. Exit status 1 is a warning, which counts as passing, and the default timeout
      is 10 s, or 30 s for a command. Unless \`accept_status\` is set, an HTTP check accepts 2xx, treats 429 as a
      warning and follows up to 10 redirects. This field cannot be set in YAML.`,
  },
  disable_redirects: {
    type: 'boolean',
    default: false,
    description: 'Stops an HTTP check with `consul` from following redirects.',
  },
  id: { type: 'string', description: 'Accepted for compatibility with Consul, and ignored.' },
  name: { type: 'string', description: 'Accepted for compatibility with Consul, and ignored.' },
};

const address: FieldDescriptions<typeof FIELD_SHAPES.address> = {
  address: { type: 'string', description: 'An IP address or hostname.' },
  port: { type: 'integer', fallback: "The service's port", description: 'The port at this address, from 1 to 65535.' },
};

export const SERVICE_TABLE: FieldTable = {
  scope: 'service',
  shape: FIELD_SHAPES.service,
  fields: service,
  aliases: FIELD_ALIASES,
};

export const CHECK_TABLE: FieldTable = {
  scope: 'service.check',
  shape: FIELD_SHAPES.check,
  fields: check,
  aliases: FIELD_ALIASES,
};

export const ADDRESS_TABLE: FieldTable = { scope: 'service.addresses', shape: FIELD_SHAPES.address, fields: address };
