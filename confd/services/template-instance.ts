/** An instance as templates see it. Fields are computed on use, because a render reads few of them. */

import type { GoCallError } from '../../lib/go-template/errors.ts';
import { resolveNodeName } from '../../model/fleet/catalog-node.ts';
import type { CatalogInstance } from '../../model/holds/tracked-instance.ts';
import { computeConsulStatus } from '../../model/services/consul-view.ts';
import { formatEndpoint, type Instance, parseWeightAttribute } from '../../model/services/instance.ts';
import type { CatalogEntry } from '../templates/sources/catalog.ts';
import type { InstanceView } from '../templates/sources/services.ts';

export class TemplateInstance implements InstanceView {
  readonly entry: CatalogEntry;
  readonly detailsError: GoCallError | undefined;
  readonly #instance: CatalogInstance;

  constructor(instance: CatalogInstance, entry: CatalogEntry, detailsError: GoCallError | undefined) {
    this.#instance = instance;
    this.entry = entry;
    this.detailsError = detailsError;
  }

  get id(): string {
    return this.#instance.id;
  }

  get name(): string {
    return this.#instance.name;
  }

  get node(): string {
    return resolveNodeName(this.#instance);
  }

  get ip(): string {
    return this.#instance.ip;
  }

  get port(): number {
    return this.#instance.port;
  }

  get protocol(): string {
    return this.#instance.protocol;
  }

  get endpoint(): string {
    return formatEndpoint(this.#instance);
  }

  /** The stored weight is 0 while an instance is not up, which would defeat a template that fails open. */
  get weight(): number {
    return this.state === 'up' ? this.#instance.weight : parseWeightAttribute(this.attrs);
  }

  get zone(): string {
    return this.attrs.zone ?? '';
  }

  get tags(): readonly string[] {
    return this.#instance.tags;
  }

  get attrs(): Instance['attrs'] {
    return this.#instance.attrs;
  }

  get state(): string {
    return this.#instance.state;
  }

  get status(): string {
    return toConsulStatus(this.#instance);
  }

  get held(): boolean {
    return this.#instance.held ?? false;
  }

  get consul(): InstanceView['consul'] {
    return this.#instance.consul;
  }
}

export function toConsulStatus(instance: Instance): string {
  const { state } = instance;
  if (state === 'up') return computeConsulStatus(instance);
  return state === 'draining' || state === 'maintenance' ? 'maintenance' : 'critical';
}
