/** A pair of watch streams, one per server. Tracks their watches and waits for conditions on both. */
import type * as m from '../../../core/wire/messages.ts';
import type { ServerClient, WatchRecorder } from './server-client.ts';
import type { Watch } from './watch-log.ts';

export class StreamPair {
  readonly etcd: WatchRecorder;
  readonly roster: WatchRecorder;
  /** Watches that have not been canceled, keyed by ID. */
  readonly live = new Map<bigint, Watch>();
  /** All watches that were created, in order. */
  readonly allWatches: Watch[] = [];
  /** Number of progress responses requested. */
  progress = 0;

  /** `getToken` returns the auth token for a server. */
  constructor(etcd: ServerClient, roster: ServerClient, getToken: (side: ServerClient) => string | undefined) {
    this.etcd = etcd.watch(getToken(etcd));
    this.roster = roster.watch(getToken(roster));
  }

  get recorders(): readonly WatchRecorder[] {
    return [this.etcd, this.roster];
  }

  /** Sends `message` on both streams and waits until `condition` holds on both. */
  async sendAndWait(
    description: string,
    message: m.WatchRequest | undefined,
    condition: (recorder: WatchRecorder) => boolean,
  ): Promise<void> {
    const arrivals = this.recorders.map(async (recorder) => {
      if (message !== undefined) recorder.send(message);
      if (await recorder.waitUntil(() => condition(recorder))) return;
      throw new Error(`${recorder.serverName} has not sent ${description}: ${recorder.failure?.message ?? 'silence'}`);
    });
    await Promise.all(arrivals);
  }

  close(): void {
    for (const recorder of this.recorders) recorder.close();
  }
}
