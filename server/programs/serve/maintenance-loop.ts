/** Periodic maintenance. Checks free disk space, the quota, and compactable history several times a second. */
import type { Node } from '../../../core/node/node.ts';
import type { Logger } from '../../config/log.ts';
import { dropsHistoryForSpace, parseRetention } from '../../config/retention.ts';
import type { ServeFlags } from '../../config/serve-flags.ts';
import { AutoCompaction } from '../../member/maintenance/auto-compaction.ts';
import { Quota } from '../../member/maintenance/quota.ts';
import { QuotaCompaction } from '../../member/maintenance/quota-compaction.ts';
import type { Storage } from '../../member/start/storage.ts';

const INTERVAL_MS = 250;

export interface MaintenanceLoopDeps {
  readonly flags: ServeFlags;
  readonly storage: Pick<Storage, 'machine' | 'identity' | 'space'>;
  readonly node: Node;
  readonly log: Logger;
}

export class MaintenanceLoop {
  readonly quota: Quota;
  readonly #diskSpace: Storage['space'];
  readonly #compaction: AutoCompaction | undefined;
  readonly #quotaCompaction: QuotaCompaction | undefined;
  #ticker: NodeJS.Timeout | undefined;

  constructor({ flags, storage, node, log }: MaintenanceLoopDeps) {
    const { machine, identity, space } = storage;
    this.#diskSpace = space;
    const dropsHistory = dropsHistoryForSpace(flags) && flags['quota-backend-bytes'] >= 0;
    this.quota = new Quota({
      bytesMax: flags['quota-backend-bytes'],
      manualDisarm: flags['quota-manual-disarm'],
      memberId: identity.memberId,
      machine,
      node,
      disk: space,
      dropHistory: dropsHistory ? () => this.#quotaCompaction?.tick() : undefined,
      log,
    });
    if (dropsHistory)
      this.#quotaCompaction = new QuotaCompaction({ bytesMax: this.quota.bytesMax, machine, node, log });
    const retention = parseRetention(flags['auto-compaction-mode'], flags['auto-compaction-retention']);
    if (retention === undefined) return;
    this.#compaction = new AutoCompaction({
      retention,
      floorRevisions: flags['quota-compaction-floor'],
      machine,
      node,
      quota: this.quota,
      clock: { nowMs: () => performance.now() },
      log,
    });
  }

  start(): void {
    this.#ticker = setInterval(() => this.#tick(), INTERVAL_MS);
  }

  stop(): void {
    clearInterval(this.#ticker);
  }

  #tick(): void {
    void this.#diskSpace.refresh();
    this.quota.tick();
    this.#compaction?.tick();
    this.#quotaCompaction?.tick();
  }
}
