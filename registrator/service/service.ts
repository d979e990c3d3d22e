/** The agent's model of a service instance. Sources produce instances, and the reconciler writes them to the store. */

import type { Check, CheckFailure } from '../../health-checks/check.ts';
import type { InstanceDefinition } from '../../model/services/instance.ts';

/** Attribute names are lowercase. */
export interface AgentService extends InstanceDefinition {
  /** The service is `up` only while all of these pass. */
  readonly checks?: readonly Check[];
  /** One entry per failing check. */
  readonly failures?: readonly CheckFailure[];
  /** The keys that the service declares it reads. A trailing slash denotes a prefix. */
  readonly reads?: readonly string[];
  /**
   * Set if the instance stays `up` despite failing checks, because too many instances of the service are failing at
   * once.
   */
  readonly held?: true;
  /** Set if the instance has recovered but is flapping. It stays `failing` until this ISO 8601 time. */
  readonly delayedUntil?: string;
  /** The operator's reason for draining the instance, if any. */
  readonly reason?: string;
}

/** Two views of the same services, both keyed by `<name>/<id>`. */
export interface ServiceSet {
  /** Returns a snapshot in the order in which the sources reported the services. Takes linear time after a change. */
  services(): ReadonlyMap<string, AgentService>;
  /** Returns a map in no particular order, which later calls may update in place. A `ChangeCursor` can follow it. */
  liveServices(): ReadonlyMap<string, AgentService>;
}

/** A change to one service that the store has acknowledged. */
export interface ServiceChange {
  readonly kind: 'up' | 'moved' | 'down';
  readonly service: AgentService;
  readonly key: string;
  /** The key's value, such as `ip:port`. For `down`, its last value. */
  readonly value: string;
  /** For `moved`: the previous value. */
  readonly previous?: string;
}

/**
 * Returns whether an agent on this host generated the ID, meaning that it starts with `hostname` and has the default
 * format.
 */
export function isGeneratedByHost(id: string, hostname: string): boolean {
  return id.startsWith(`${hostname}:`) && /^[^:]+:\d+(?::(?:udp|sctp))?(?:@.+)?$/.test(id.slice(hostname.length + 1));
}

/**
 * Returns the last path element of an image reference, without tag or digest. This is the default name for a
 * container's services. Returns an empty string if `image` is a full image ID or a prefix of `imageId`.
 */
export function parseImageName(image: string, imageId = ''): string {
  if (image.startsWith('sha256:') || (/^[0-9a-f]{4,}$/.test(image) && imageId.startsWith(`sha256:${image}`))) return '';
  const last = image.slice(image.lastIndexOf('/') + 1);
  return last.split(/[:@]/, 1)[0]!;
}

/** Cached because every pass looks up every service, and a new string would have to be hashed each time. */
const fullNames = new WeakMap<object, string>();

/** Returns `<name>/<id>`, which identifies a service. */
export function fullName(service: Pick<AgentService, 'name' | 'id'>): string {
  const cached = fullNames.get(service);
  if (cached !== undefined) return cached;
  const name = `${service.name}/${service.id}`;
  fullNames.set(service, name);
  return name;
}
