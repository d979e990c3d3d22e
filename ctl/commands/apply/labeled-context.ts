/** A view of a command's context that starts each message with a label, for work on several objects at once. */
import { Writable } from 'node:stream';
import type { Client } from '../../../client/index.ts';
import { Context } from '../../context/context.ts';

export class LabeledContext extends Context {
  readonly #parent: Context;
  readonly #label: string;

  constructor(parent: Context, label: string) {
    // Concurrent progress bars would overwrite each other, so this context has no terminal.
    const stderr = new Writable({
      write(chunk: Buffer, _encoding, done) {
        parent.io.stderr.write(chunk);
        done();
      },
    });
    super({ ...parent.io, stderr });
    this.globals = parent.globals;
    this.#parent = parent;
    this.#label = label;
  }

  override get client(): Client {
    return this.#parent.client;
  }

  override print(line: string): void {
    this.#parent.print(this.globals.format === 'json' ? line : `${this.#label}: ${line}`);
  }

  override warn(line: string): void {
    this.#parent.warn(`${this.#label}: ${line}`);
  }
}
