/** An instance as the agent knows it: every source produces these, and the reconciler writes them. */

import type { Check, CheckFailure } from '../../health-checks/check.ts';
import type { InstanceDefinition } from '../../model/services/instance.ts';

/** The names of attributes are in lower case. */
export interface Service extends InstanceDefinition {
  /** The service is `up` only while all of these pass. */
  readonly checks?: readonly Check[];
  /** Why it fails: one for each failing check. */
  readonly failures?: readonly CheckFailure[];
  /** The keys that it reads, as far as it says so; with a slash at the end, all keys below. */
  readonly reads?: readonly string[];
  /** Its checks fail, but it stays `up`, because too many instances of the service fail at once. */
  readonly held?: true;
  /** It is healthy again but flapping, so it stays `failing` until this time, in ISO 8601. */
  readonly delayedUntil?: string;
  /** Why an operator has taken it out of use, if one has said so. */
  readonly reason?: string;
}

/** A change of one service that the store has acknowledged. */
export interface ServiceChange {
  readonly kind: 'up' | 'moved' | 'down';
  readonly service: Service;
  readonly key: string;
  /** The value of the key, such as `ip:port`; for `down`, the last one. */
  readonly value: string;
  /** For `moved`: the previous value. */
  readonly previous?: string;
}

/**
 * Returns whether an agent on this host generated the id: it starts with `hostname` and has the form of a
 * default ID.
 */
export function isIdOfHost(id: string, hostname: string): boolean {
  return id.startsWith(`${hostname}:`) && /^[^:]+:\d+(?::(?:udp|sctp))?(?:@.+)?$/.test(id.slice(hostname.length + 1));
}

/**
 * Returns the last path element of an image reference, without tag or digest. It is the default name of a container's
 * services. Returns an empty text if `image` is an id, in full or the beginning of `imageId`.
 */
export function imageName(image: string, imageId = ''): string {
  if (image.startsWith('sha256:') || (/^[0-9a-f]{4,}$/.test(image) && imageId.startsWith(`sha256:${image}`))) return '';
  const last = image.slice(image.lastIndexOf('/') + 1);
  return last.split(/[:@]/, 1)[0]!;
}

/** Every pass looks up every service, and a new string would have to be hashed each time. */
const fullNames = new WeakMap<object, string>();

/** Returns `<name>/<id>`, which identifies a service. */
export function fullName(service: Pick<Service, 'name' | 'id'>): string {
  const known = fullNames.get(service);
  if (known !== undefined) return known;
  const name = `${service.name}/${service.id}`;
  fullNames.set(service, name);
  return name;
}
