/** The key mirror for a renderer that can take part in canaries. */
import type { EtcdClient } from '../../client/kv/api.ts';
import { waitForAbort, withChildSignal } from '../../lib/async/wait.ts';
import type { Logger } from '../../lib/log/log.ts';
import type { CanaryCandidate } from '../../model/releases/canary.ts';
import { CanaryOverlay } from './canary-overlay.ts';
import type { KeySource, KeySourceFactory } from './key-source.ts';
import type { KeyTree } from './key-tree.ts';
import { Mirror, type MirrorOptions } from './mirror.ts';

/** Canaries select this renderer by its node name or its labels. It ignores releases if `reports` resolves with false. */
export const openReleasedKeys =
  (
    client: EtcdClient,
    name: string,
    protection: Pick<MirrorOptions, 'hold' | 'keepsDeletedPrefixes'> = {},
    labels: CanaryCandidate['labels'] = {},
    reports?: Promise<boolean>,
  ): KeySourceFactory =>
  (log, options) =>
    new ReleaseAwareMirror(client, log, { ...options, ...protection, instance: { name, labels } }, reports);

class ReleaseAwareMirror extends Mirror implements KeySource {
  readonly releases: CanaryOverlay;
  readonly #infersScopes: boolean;

  constructor(
    client: EtcdClient,
    log: Logger,
    options: MirrorOptions & { instance: CanaryCandidate },
    reports: Promise<boolean> | undefined,
  ) {
    super(client, log, options);
    this.releases = new CanaryOverlay(client, this, options.instance, log, reports);
    this.#infersScopes = options.infersScopes ?? false;
  }

  override setScopes(scopes: Iterable<string>, singleKeys: readonly string[] = []): void {
    const all = [...scopes];
    super.setScopes(all, singleKeys);
    this.releases.setScopes([...all, ...singleKeys], this.#infersScopes);
  }

  override revisionOf(scopes: readonly string[]): number | undefined {
    return this.releases.areAssignmentsKnown ? super.revisionOf(scopes) : undefined;
  }

  /** A renderer that starts during a canary must not render the stable keys first. */
  override async snapshot<T>(
    scopes: readonly string[],
    signal: AbortSignal,
    use: (tree: KeyTree, revision: number) => T,
  ): Promise<T> {
    if (!this.releases.areAssignmentsKnown)
      await withChildSignal(signal, (until) => Promise.race([this.releases.ready, waitForAbort(until)]));
    return super.snapshot(scopes, signal, use);
  }

  override async close(): Promise<void> {
    await Promise.all([this.releases.close(), super.close()]);
  }
}
