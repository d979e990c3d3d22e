/** The hold marker for a self-registering application. Registration is unaffected if the store rejects the marker. */

import { hostname } from 'node:os';
import { isPermanent } from '../../core/errors.ts';
import { HOLDS_PREFIX } from '../../model/services/hold-marker.ts';
import type { CallOptions } from '../kv/api.ts';
import type { MarkedInstance } from './marker-contents.ts';
import { type MarkerClient, MarkerWriter } from './marker-writer.ts';

export class InstanceMarker {
  readonly #writer: MarkerWriter;
  readonly #fullName: string;
  #hasWarned = false;

  constructor(client: MarkerClient, fullName: string) {
    this.#writer = new MarkerWriter(client, `program/${fullName}`, {}, hostname());
    this.#fullName = fullName;
  }

  /** Must precede the write that takes the instance out of service. */
  retract(options: CallOptions): Promise<void> {
    return this.#warnOnRejection(() => this.#writer.retract(new Set(), options));
  }

  /** `instance` is undefined if it is not usable. */
  publish(instance: MarkedInstance | undefined, options: CallOptions): Promise<void> {
    return this.#warnOnRejection(async () => {
      await this.#writer.verify(options);
      if (instance === undefined) await this.#writer.retract(new Set(), options);
      const instances = new Map(instance && [[this.#fullName, instance]]);
      if (!(await this.#writer.publish(instances, true, options))) await this.#writer.publish(instances, true, options);
    });
  }

  /** Never rejects. */
  async release(options: CallOptions): Promise<void> {
    await this.#writer.release(options).catch(() => {
      // Readers release the instance when its port closes.
    });
  }

  async #warnOnRejection(work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (error) {
      if (!isPermanent(error)) throw error;
      const text = `${this.#fullName} has no outage protection: cannot write to ${HOLDS_PREFIX}: ${error.message}`;
      if (!this.#hasWarned) process.emitWarning(text, 'RosterWarning');
      this.#hasWarned = true;
    }
  }
}
