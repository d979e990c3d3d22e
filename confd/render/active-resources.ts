/** Keeps the running resources in their reload groups, and passes key and template changes to those affected. */

import { relative } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { sleep } from '../../lib/async/wait.ts';
import { isMountInternal } from '../../lib/files/settled.ts';
import type { Logger } from '../../lib/log/log.ts';
import { DependencyIndex } from '../keys/dependency-index.ts';
import type { TreeChange } from '../keys/key-tree.ts';
import { isProxyTarget, resolveIncludeDir } from '../proxies/proxy-target.ts';
import { expandActionPlaceholders } from '../reload/reload-action.ts';
import { SupervisedChildren } from '../reload/supervised-children.ts';
import { resolveTemplateDir } from '../resources/conf-directory.ts';
import type { Resource, TemplateResource } from '../resources/template-resource.ts';
import { TemplateCache } from '../templates/template-cache.ts';
import { AcceptedTemplates } from './accepted-templates.ts';
import { type GroupSettings, ReloadGroup } from './reload-group.ts';
import type { RendererOptions } from './renderer-options.ts';
import type { ResourceSet } from './resource-set.ts';
import type { SavedRecords } from './saved-records.ts';
import type { KeyReader } from './unit-types.ts';

const TURN_CHECK_MS = 50;
/** Between these batches, the store's responses are handled, so keys load while templates compile. */
const STARTS_PER_TURN = 64;

export interface GroupedResource {
  readonly set: ResourceSet;
  readonly group: ReloadGroup;
}

export class ActiveResources {
  /** The keys that each target has read. */
  readonly index = new DependencyIndex<KeyReader>();
  readonly children: SupervisedChildren;
  readonly #ownsChildren: boolean;
  readonly #log: Logger;
  readonly #templateDir: string;
  readonly #templates: TemplateCache;
  readonly #accepted: AcceptedTemplates;
  /** Keyed by resource ID. */
  readonly #resourceSets = new Map<string, GroupedResource>();
  /** The subset of `#resourceSets` that takes part in rollouts, or may begin to. */
  readonly #rolloutSets = new Map<string, GroupedResource>();
  readonly #groups = new Map<string, ReloadGroup>();
  readonly #pendingCloses = new Set<Promise<void>>();
  /** The IDs of the resources whose edit waits for the end of a turn. */
  #deferredEdits: ReadonlySet<string> = new Set();

  constructor(
    options: Pick<RendererOptions, 'confDir' | 'stateDir' | 'log' | 'noop' | 'onOutput' | 'children' | 'accepted'>,
  ) {
    this.#log = options.log;
    this.children = options.children ?? new SupervisedChildren();
    this.#ownsChildren = options.children === undefined;
    this.#templateDir = resolveTemplateDir(options.confDir);
    this.#templates = new TemplateCache(this.#templateDir);
    this.#accepted = new AcceptedTemplates(options);
  }

  /** {@link close} waits for their writes. */
  get records(): SavedRecords {
    return this.#accepted.records;
  }

  /** In the order in which they were added. */
  get entries(): GroupedResource[] {
    return [...this.#resourceSets.values()];
  }

  get sets(): ResourceSet[] {
    return this.entries.map(({ set }) => set);
  }

  /** Whether {@link removeOutdated} must be called again. */
  get hasDeferredEdits(): boolean {
    return this.#deferredEdits.size > 0;
  }

  /** Returns the definition in use, if the resource is taking turns. */
  findRolloutResource(id: string): Resource | undefined {
    const set = this.#rolloutSets.get(id)?.set;
    return set?.pacing && set.resource;
  }

  /**
   * Removes the resources that differ from `resources` or are missing from it, and resolves once their files have been
   * handed over. A resource whose file is in `unusable` keeps its last valid definition. So does one that must
   * finish its turn, because its successor would know neither the turn nor the previous files.
   */
  removeOutdated(resources: readonly Resource[], unusable: ReadonlySet<string>): Promise<unknown> {
    const desired = new Map(resources.map((resource) => [resource.id, resource]));
    const removals: Promise<void>[] = [];
    const deferred = new Set<string>();
    for (const [id, { set, group }] of this.#resourceSets) {
      const resource = desired.get(id);
      const { file } = set.resource;
      if (resource === undefined ? unusable.has(file) : isDeepStrictEqual(resource, set.resource)) continue;
      if (resource !== undefined && set.mustFinishTurn) {
        if (!this.#deferredEdits.has(id)) this.#log.info({ resource: file }, "the edit applies after this host's turn");
        deferred.add(id);
        continue;
      }
      this.#resourceSets.delete(id);
      this.#rolloutSets.delete(id);
      removals.push(group.remove(set));
      this.#log.info({ resource: file }, resource === undefined ? 'resource removed' : 'resource updated');
    }
    this.#deferredEdits = deferred;
    const frozen = new Set(Array.from(deferred, (id) => this.#resourceSets.get(id)!.set.pacing));
    for (const { set } of this.#rolloutSets.values()) set.pacing?.setFrozen(frozen.has(set.pacing));
    const dests = new Set(resources.flatMap((resource) => resource.templates.map(({ dest }) => dest)));
    return Promise.all([...removals, ...Array.from(this.#groups.values(), (group) => group.handOver(dests))]);
  }

  /** Adds the resources that are not running yet, and returns them without starting a render. */
  addMissing(resources: readonly Resource[], settings: GroupSettings): GroupedResource[] {
    return resources.filter(({ id }) => !this.#resourceSets.has(id)).map((resource) => this.#add(resource, settings));
  }

  #add(resource: Resource, settings: GroupSettings): GroupedResource {
    for (const warning of resource.warnings) this.#log.warn({ file: resource.file }, warning);
    const { action } = resource.reload;
    const filled = action && expandActionPlaceholders(action, resource.templates[0]!.dest);
    const groupKey = filled === undefined ? `alone ${resource.id}` : `reload ${JSON.stringify(filled)}`;
    const group = this.#groups.get(groupKey) ?? new ReloadGroup(filled, settings);
    this.#groups.set(groupKey, group);
    const set = group.add(resource, this.#templates, this.#accepted);
    const entry = { set, group };
    this.#resourceSets.set(resource.id, entry);
    if (set.pacing !== undefined || resource.rollout?.isDefault) this.#rolloutSets.set(resource.id, entry);
    return entry;
  }

  /** Closes the groups, stops the children and drops the templates that no resource uses anymore. */
  dropUnused({ keepsChildren }: { keepsChildren: boolean }): void {
    for (const [key, group] of this.#groups) {
      if (group.size > 0) continue;
      this.#groups.delete(key);
      this.#trackClose(group.close());
    }
    if (!keepsChildren) this.#trackClose(this.children.stopOrphans());
    this.children.startNewAfter(Promise.all(this.#pendingCloses));
    const used = this.sets.flatMap((set) => set.resource.templates);
    this.#templates.retain(new Set(used.map(({ src }) => src)));
    this.#accepted.retain(new Set(used.map(({ dest }) => dest)), keepsChildren);
  }

  #trackClose(closed: Promise<void>): void {
    const closing = closed.finally(() => this.#pendingCloses.delete(closing));
    this.#pendingCloses.add(closing);
  }

  /** Starts the new members of a group together, so that they share one reload. Resolves once all groups have started. */
  async start(added: readonly GroupedResource[]): Promise<void> {
    // Shared groups come first, because a change that arrives before their start would render only some members.
    const starting = [...Map.groupBy(added, ({ group }) => group)].sort(([, a], [, b]) => b.length - a.length);
    for (const [index, [group, members]] of starting.entries()) {
      if (index > 0 && index % STARTS_PER_TURN === 0) await setImmediate();
      group.runNow(members.map(({ set }) => set));
    }
  }

  runOnce(): Promise<unknown> {
    return Promise.all([...this.#groups.values()].map((group) => group.once()));
  }

  /** Renders every resource and compares its targets with the disk. */
  runNow(): void {
    for (const group of this.#groups.values()) group.runNow();
  }

  /** Renders the resources with a rollout that depends on any of `keys`, or all that can have one. */
  scheduleRollouts(keys?: readonly string[]): void {
    for (const { set, group } of this.#rolloutSets.values())
      if (keys?.some((key) => set.pacing?.covers(key)) ?? true) group.schedule(set);
  }

  handleKeyChanges(changes: readonly TreeChange[], revision?: number): void {
    const affected = new Set<string>();
    for (const change of changes) {
      const found = new Set<KeyReader>();
      this.index.collectAffectedReaders(change, found);
      for (const reader of found) {
        reader.noteChange(change.key);
        affected.add(reader.resourceId);
      }
    }
    for (const [id, { set }] of this.#rolloutSets)
      if (changes.some(({ key }) => set.pacing?.covers(key))) affected.add(id);
    this.#log.debug({ revision, keys: changes.length, resources: affected.size }, 'keys changed');
    for (const id of affected) {
      const { set, group } = this.#resourceSets.get(id) ?? {};
      if (set !== undefined) group?.onKeysChanged(set);
    }
  }

  handleTemplateChange(path: string): void {
    const affected = this.#templates.invalidate(path);
    // A mounted ConfigMap replaces all of its files atomically by swapping a symlink.
    const mounted = isMountInternal(relative(this.#templateDir, path));
    const isAffected = (template: TemplateResource): boolean =>
      affected.has(template.src) || (isProxyTarget(template) && path.startsWith(resolveIncludeDir(template.src)));
    for (const { set, group } of this.#resourceSets.values()) {
      if (mounted || set.resource.templates.some(isAffected)) group.schedule(set);
    }
  }

  /**
   * Waits for the turns of the services that outlive the renderer. `stopping` fires if the whole process stops, and
   * with it every child.
   */
  async finishTurns(stopping: AbortSignal | undefined): Promise<void> {
    const sets = Array.from(this.#rolloutSets.values(), ({ set }) => set);
    const isAwaited = ({ mustFinishTurn, reload }: ResourceSet): boolean =>
      mustFinishTurn && !(reload.action?.kind === 'child' && (this.#ownsChildren || stopping?.aborted));
    for (const { pacing } of sets) pacing?.setFrozen(true);
    const advice = stopping?.aborted ? '; send a second signal to abandon it and halt the rollout' : '';
    for (const { resource } of sets.filter(isAwaited))
      this.#log.info({ resource: resource.file }, `waiting for this host's turn to finish${advice}`);
    while (sets.some(isAwaited)) await sleep(TURN_CHECK_MS);
  }

  async close(): Promise<void> {
    await Promise.all([...[...this.#groups.values()].map((group) => group.close(true)), ...this.#pendingCloses]);
    await this.#accepted.records.flush();
    if (this.#ownsChildren) await this.children.stopOrphans();
  }
}
