/** /v2/stats (etcd: v2stats): reports this member's counters under their v2 names. */

import type { Context } from 'hono';
import { RosterError } from '../../../core/errors.ts';
import { formatGoDuration } from '../../../lib/flags/duration.ts';
import type { LeaderChanges } from '../../member/measurements/leader-changes.ts';
import type { PeerTraffic } from '../monitoring/peer-metrics.ts';
import { type Admin, AdminError, type AdminRequest, notFound } from './admin.ts';
import { parseRequestTarget } from './call.ts';

export interface StatsOptions {
  readonly traffic: PeerTraffic;
  readonly leaders: Pick<LeaderChanges, 'sinceMs'>;
  /** Number of open watches. */
  watchers(): number;
}

export class StatsHandler {
  readonly #admin: Admin;
  readonly #options: StatsOptions;
  readonly #startTime = new Date().toISOString();

  constructor(admin: Admin, options: StatsOptions) {
    this.#admin = admin;
    this.#options = options;
  }

  async handle(c: Context): Promise<Response> {
    const { path } = parseRequestTarget(c);
    const report = {
      '/v2/stats/self': this.#reportSelf,
      '/v2/stats/leader': this.#reportLeader,
      '/v2/stats/store': this.#reportStore,
    }[path];
    if (report === undefined) return notFound();
    return this.#admin.run(c, ['GET'], async (request) => {
      const result = await request.rpc(this.#admin.v2.member);
      return result instanceof RosterError ? result : report.call(this, request);
    });
  }

  #reportSelf(request: AdminRequest): Response {
    const { identity, node, machine } = this.#admin.context;
    const { leader, isLeader } = node.status();
    const { traffic, leaders } = this.#options;
    const sinceMs = leaders.sinceMs;
    return request.localJson({
      name: machine.membership.member(identity.memberId)?.name ?? '',
      id: identity.memberId.toString(16),
      state: isLeader ? 'StateLeader' : 'StateFollower',
      startTime: this.#startTime,
      leaderInfo: {
        leader: leader.toString(16),
        uptime: formatGoDuration(Date.now() - sinceMs),
        startTime: new Date(sinceMs).toISOString(),
      },
      recvAppendRequestCnt: isLeader ? 0 : sumBy(traffic.received().values(), (peer) => peer.receivedMessages),
      sendAppendRequestCnt: isLeader ? sumBy(traffic.sent().values(), (peer) => peer.sentMessages) : 0,
    });
  }

  #reportLeader(request: AdminRequest): Response | AdminError {
    const { identity, node } = this.#admin.context;
    if (!node.status().isLeader) return new AdminError(403, 'not current leader', false);
    const followers: Record<string, object> = Object.create(null);
    for (const [id, { roundTripMs, sentMessages, sendFailures }] of this.#options.traffic.sent()) {
      const ms = roundTripMs;
      followers[id.toString(16)] = {
        latency: { current: ms, average: ms, standardDeviation: 0, minimum: ms, maximum: ms },
        counts: { fail: sendFailures, success: sentMessages },
      };
    }
    return request.localJson({ leader: identity.memberId.toString(16), followers });
  }

  #reportStore(request: AdminRequest): Response {
    const counts = this.#admin.context.machine.v2Counts;
    return request.localJson({
      getsSuccess: counts.gets.success,
      getsFail: counts.gets.fail,
      setsSuccess: counts.sets.success,
      setsFail: counts.sets.fail,
      deleteSuccess: counts.deletes.success,
      deleteFail: counts.deletes.fail,
      updateSuccess: counts.updates.success,
      updateFail: counts.updates.fail,
      createSuccess: counts.creates.success,
      createFail: counts.creates.fail,
      compareAndSwapSuccess: counts.compareAndSwaps.success,
      compareAndSwapFail: counts.compareAndSwaps.fail,
      compareAndDeleteSuccess: counts.compareAndDeletes.success,
      compareAndDeleteFail: counts.compareAndDeletes.fail,
      expireCount: counts.expired,
      watchers: this.#options.watchers(),
    });
  }
}

function sumBy<T>(items: Iterable<T>, select: (one: T) => number): number {
  let total = 0;
  for (const item of items) total += select(item);
  return total;
}
