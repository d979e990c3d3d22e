/**
 * The child processes of `exec_cmd`. They outlive a renderer that is replaced because the settings were reloaded: the next
 * one takes over those that it has a resource for, without a restart.
 */
import type { Logger } from '../../lib/host/log.ts';
import { type ChildSpec, SupervisedChild } from './supervised-child.ts';

export class SupervisedChildren {
  /** By command and signal. */
  readonly #children = new Map<string, SupervisedChild>();
  /** Children that belong to a renderer. */
  readonly #taken = new Set<SupervisedChild>();
  readonly #new = new Set<SupervisedChild>();

  /** Returns the child for a command. It may be running already. */
  take({ command, signal, scope }: ChildSpec, log: Logger): SupervisedChild {
    const id = JSON.stringify([command, signal]);
    const child = this.#children.get(id) ?? new SupervisedChild(command, signal);
    if (!this.#children.has(id)) this.#new.add(child);
    child.log = log;
    child.scope = scope;
    this.#children.set(id, child);
    this.#taken.add(child);
    return child;
  }

  /**
   * Delays the children created since the last call until `stopped` resolves. An edited command is a new child, which
   * needs the ports and files of the old one.
   */
  startNewAfter(stopped: Promise<unknown>): void {
    for (const child of this.#new) child.predecessors = stopped;
    this.#new.clear();
  }

  /** Called when a renderer ends. Its child keeps running until another one takes it, or until it is stopped. */
  leave(child: SupervisedChild): void {
    this.#taken.delete(child);
  }

  /** Stops a child whose resource was removed. */
  async stop(child: SupervisedChild): Promise<void> {
    this.#taken.delete(child);
    for (const [id, other] of this.#children) if (other === child) this.#children.delete(id);
    await child.stop();
  }

  /** Stops all children that belong to no renderer. */
  async stopLeft(): Promise<void> {
    const left = [...this.#children.values()].filter((child) => !this.#taken.has(child));
    await Promise.all(left.map((child) => this.stop(child)));
  }
}
