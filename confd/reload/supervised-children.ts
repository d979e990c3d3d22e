/**
 * Registry of `exec_cmd` child processes. They survive a settings reload: the new renderer adopts every child that it
 * still has a resource for, without restarting it.
 */
import type { Logger } from '../../lib/log/log.ts';
import { type ChildSpec, SupervisedChild } from './supervised-child.ts';

export class SupervisedChildren {
  /** Keyed by command and signal. */
  readonly #children = new Map<string, SupervisedChild>();
  /** Children that belong to a renderer. */
  readonly #ownedChildren = new Set<SupervisedChild>();
  readonly #newChildren = new Set<SupervisedChild>();

  /** Returns the child for a command, which may already be running. */
  acquire({ command, signal, scope, stopSignal }: ChildSpec, log: Logger): SupervisedChild {
    const id = JSON.stringify([command, signal]);
    const child = this.#children.get(id) ?? new SupervisedChild(command, signal);
    if (!this.#children.has(id)) this.#newChildren.add(child);
    child.log = log;
    child.scope = scope;
    child.stopSignal = stopSignal;
    this.#children.set(id, child);
    this.#ownedChildren.add(child);
    return child;
  }

  /**
   * Delays the children created since the last call until `stopped` resolves. Editing a command creates a new child,
   * which needs the old child's ports and files.
   */
  startNewAfter(stopped: Promise<unknown>): void {
    for (const child of this.#newChildren) child.predecessors = stopped;
    this.#newChildren.clear();
  }

  /** Called when a renderer shuts down. The child keeps running until another renderer acquires it or it is stopped. */
  release(child: SupervisedChild): void {
    child.listener = {};
    this.#ownedChildren.delete(child);
  }

  /** Stops a child whose resource was removed. */
  async stop(child: SupervisedChild): Promise<void> {
    this.#ownedChildren.delete(child);
    for (const [id, other] of this.#children) if (other === child) this.#children.delete(id);
    await child.stop();
  }

  /** Stops all children that no renderer owns. */
  async stopOrphans(): Promise<void> {
    const orphans = [...this.#children.values()].filter((child) => !this.#ownedChildren.has(child));
    await Promise.all(orphans.map((child) => this.stop(child)));
  }
}
