/** Peer traffic metrics, with etcd's names, labels and help text (Apache-2.0). */
import type { Registry } from 'prom-client';
import type { SnapshotTransferMetrics } from '../../member/measurements/snapshot-transfers.ts';
import type { ReceivedCounters } from '../../member/peer/incoming.ts';
import type { SentCounters } from '../../member/peer/transport.ts';
import type { RpcContext } from '../rpc/context.ts';
import { registerHistogram } from './histogram-metric.ts';
import { createPlainMetrics, type LabeledValue, type Labels } from './plain-metrics.ts';

/** Per-peer traffic counters. */
export interface PeerTraffic {
  sent(): ReadonlyMap<bigint, Readonly<SentCounters>>;
  received(): ReadonlyMap<bigint, Readonly<ReceivedCounters>>;
}

export function registerPeerMetrics(registry: Registry, context: RpcContext, traffic: PeerTraffic): void {
  const { gauge, counter } = createPlainMetrics(registry);
  const Local = context.identity.memberId.toString(16);
  const remotes = (read: (sent: Readonly<SentCounters>) => number) => () =>
    [...traffic.sent()].map(([id, counters]) => ({
      labels: { Local, Remote: id.toString(16) },
      value: read(counters),
    }));
  const to = (read: (sent: Readonly<SentCounters>) => number) => () => toPeerSeries('To', traffic.sent(), read);
  const from = (read: (received: Readonly<ReceivedCounters>) => number) => () =>
    toPeerSeries('From', traffic.received(), read);

  gauge('etcd_network_known_peers', 'The current number of known peers.', ['Local', 'Remote'], () =>
    context.machine.membership.members.map(({ ID }) => ({ labels: { Local, Remote: ID.toString(16) }, value: 1 })),
  );
  gauge(
    'etcd_network_active_peers',
    'The current number of active peer connections.',
    ['Local', 'Remote'],
    remotes(({ connections }) => Math.min(connections, 1)),
  );
  counter(
    'etcd_network_disconnected_peers_total',
    'The total number of disconnected peers.',
    ['Local', 'Remote'],
    remotes(({ streamDisconnects }) => streamDisconnects),
  );
  counter(
    'etcd_network_peer_sent_bytes_total',
    'The total number of bytes sent to peers.',
    ['To'],
    to(({ sentBytes }) => sentBytes),
  );
  counter(
    'etcd_network_peer_sent_failures_total',
    'The total number of send failures from peers.',
    ['To'],
    to(({ sendFailures }) => sendFailures),
  );
  counter(
    'etcd_network_peer_received_bytes_total',
    'The total number of bytes received from peers.',
    ['From'],
    from(({ receivedBytes }) => receivedBytes),
  );
  counter(
    'etcd_network_peer_received_failures_total',
    'The total number of receive failures from peers.',
    ['From'],
    from(({ receiveFailures }) => receiveFailures),
  );
  registerHistogram(
    registry,
    'etcd_network_peer_round_trip_time_seconds',
    'Round-Trip-Time histogram between peers',
    ['To'],
    () =>
      [...traffic.sent()].map(([id, { roundTrips }]) => ({ labels: { To: id.toString(16) }, histogram: roundTrips })),
  );
}

/** As in etcd, a peer has series only after a snapshot has been exchanged with it. */
export function registerSnapshotMetrics(registry: Registry, transfers: SnapshotTransferMetrics): void {
  const { gauge, counter } = createPlainMetrics(registry);
  for (const [direction, label] of [
    ['send', 'To'],
    ['receive', 'From'],
  ] as const) {
    const name = `etcd_network_snapshot_${direction}`;
    counter(`${name}_success`, `Total number of successful snapshot ${direction}s`, [label], () =>
      toPeerSeries(label, transfers.get(direction), ({ completed }) => completed),
    );
    counter(`${name}_failures`, `Total number of snapshot ${direction} failures`, [label], () =>
      toPeerSeries(label, transfers.get(direction), ({ failed }) => failed),
    );
    gauge(`${name}_inflights_total`, `Total number of inflight snapshot ${direction}s`, [label], () =>
      toPeerSeries(label, transfers.get(direction), ({ startedAtMs }) => (startedAtMs === undefined ? 0 : 1)),
    );
    registerHistogram(
      registry,
      `${name}_total_duration_seconds`,
      `Total latency distributions of v3 snapshot ${direction}s`,
      [label],
      () =>
        [...transfers.get(direction)].map(([id, { duration }]) => ({
          labels: toPeerLabels(label, id),
          histogram: duration,
        })),
    );
  }
}

function toPeerLabels<Label extends string>(label: Label, id: bigint): Labels<Label> {
  return { [label]: id.toString(16) } as Labels<Label>;
}

function toPeerSeries<Label extends string, T>(
  label: Label,
  all: ReadonlyMap<bigint, T>,
  read: (one: T) => number,
): LabeledValue<Label>[] {
  return [...all].map(([id, counters]) => ({ labels: toPeerLabels(label, id), value: read(counters) }));
}
