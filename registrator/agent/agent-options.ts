/** The agent's options, their defaults, and the settings that are derived from them. */

import type { Pem } from '../../lib/tls/pem.ts';
import { hostNetwork } from '../address/host-network.ts';
import { type AddressRule, selectHostIp } from '../address/rules.ts';
import type { TaggedRules } from '../address/tagged.ts';
import type { SuffixPolicy } from '../definitions/labels/naming.ts';
import type { Layout } from '../layouts/layout.ts';
import type { ServiceChange } from '../service/service.ts';
import type { ApiSources } from '../sources/api/sources.ts';
import type { ContainerFilter } from '../sources/docker/filter.ts';
import type { ContainerOptions } from '../sources/docker/services.ts';
import type { Dialect } from '../sources/files/dialect.ts';
import type { Source } from '../sources/source.ts';

export const AGENT_DEFAULTS = {
  layouts: ['address'],
  ttlSeconds: 15,
  coalesceMs: 5,
  verifyMs: 30_000,
  resyncMs: 45_000,
  callTimeoutMs: 5_000,
  gatherMs: 3_000,
} as const;

export const HOST_RULES: readonly AddressRule[] = [{ kind: 'host' }];

export interface AgentOptions {
  /** First segment of every default ID. Must be unique among hosts that share a cluster. */
  hostname: string;
  nodeMeta?: Readonly<Record<string, string>>;
  /** Published in the node record, from which renderers learn it. */
  datacenter?: string | undefined;
  /** List the node under the `consul` service. */
  isConsulServer?: boolean;
  /** The layouts in which services are written; default: `address`. */
  layouts?: readonly Layout[];
  /** Seconds until a dead agent's services expire. */
  ttlSeconds?: number;
  /** Rules for the registered address; default: the host's address. */
  address?: readonly AddressRule[];
  allowLoopback?: boolean;
  allAddresses?: boolean;
  /** Rules for additional container addresses, keyed by tag. */
  taggedAddresses?: TaggedRules;
  /** Register only ports whose name is set explicitly. */
  explicit?: boolean;
  suffix?: SuffixPolicy;
  include?: readonly ContainerFilter[];
  exclude?: readonly ContainerFilter[];
  /** The attributes that containers' environment variables may set, besides those that Roster or a layout reads. */
  variableAttributes?: readonly string[];
  /**
   * When to deregister the services of an exited container. `always` deregisters them immediately. `on-success` waits
   * one TTL if the container crashed.
   */
  deregister?: 'always' | 'on-success';
  /**
   * Maximum percentage of this agent's instances of a service that failing checks can take out of rotation at the same
   * time. At least one instance can always be taken out. Defaults to 100.
   */
  withdrawPercentMax?: number;
  /** Tags added to every service. */
  tags?: readonly string[];
  /**
   * Address of the Docker engine to watch, in DOCKER_HOST format. `startAgent` rejects with an EngineError if it
   * is invalid.
   */
  docker?: string;
  /** Also register the Swarm services that the engine manages. */
  swarm?: boolean;
  /** TLS certificates for the Docker engine. */
  dockerTls?: Pem;
  /** Directory to watch for service definition files. */
  files?: string;
  /** The format of JSON files that are valid both as native and as Consul definitions. */
  filesFormat?: Dialect | undefined;
  /** Deregister the services of a file that defines nothing or is a dangling link. */
  allowEmptyFiles?: boolean | undefined;
  /** Sources for registrations made through the API. */
  api?: ApiSources | undefined;
  /** Directory in which check state, maintenance and leases are saved for the next agent process. */
  stateDir?: string | undefined;
  /** Allow health checks of link-local and cloud metadata addresses. */
  allowLinkLocalChecks?: boolean;
  /** Additional sources, which are closed with the agent. */
  sources?: readonly Source[];
  /**
   * Delete the unleased keys that gliderlabs/registrator wrote for this hostname. Defaults to true if `docker` is set.
   */
  sweepUnleased?: boolean;
  /** Scan the entire store for unleased keys, regardless of its size. */
  scansAll?: boolean | undefined;
  /** Identifies this agent's hold markers across restarts. Defaults to `hostname`. */
  markerWriter?: string;
  /** The services are meant to expire, so they get no hold markers. */
  isTransient?: boolean;
  /** Called when a service comes up, moves or goes down, after the store has acknowledged the change. */
  onChange?: (change: ServiceChange) => void;
  /**
   * How long the first write waits for the sources and the initial check results, so that clients see all of a
   * restarted host's services together. Capped at a third of the TTL.
   */
  gatherMs?: number;
  coalesceMs?: number;
  verifyMs?: number;
  resyncMs?: number;
  callTimeoutMs?: number;
}

/** Returns the container options with defaults applied. */
export function resolveContainerOptions(options: AgentOptions): ContainerOptions {
  return {
    hostname: options.hostname,
    address: options.address ?? HOST_RULES,
    hostAddresses: () => hostNetwork.addresses(),
    allowLoopback: options.allowLoopback ?? false,
    allAddresses: options.allAddresses ?? false,
    taggedAddresses: options.taggedAddresses ?? {},
    explicit: options.explicit ?? false,
    suffix: options.suffix ?? 'auto',
    tags: options.tags ?? [],
    include: options.include ?? [],
    exclude: options.exclude ?? [],
    variableAttributes: [
      ...(options.variableAttributes ?? []),
      ...(options.layouts ?? []).flatMap(({ attributes = [] }) => attributes),
    ],
  };
}

/**
 * Returns the address for services that run directly on the host, or undefined if the host has no externally reachable
 * address.
 */
export function findOwnAddress(options: Pick<AgentOptions, 'address' | 'allowLoopback'>): string | undefined {
  const allowLoopback = options.allowLoopback ?? false;
  const context = {
    // Evaluated lazily: this runs for every registered service, and most rules do not need the host addresses.
    get hosts() {
      return hostNetwork.addresses();
    },
    labels: {},
    allowLoopback,
  };
  return selectHostIp(options.address ?? HOST_RULES, context);
}
