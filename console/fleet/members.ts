/** Cluster membership and quorum status. */
import { computed, effect, signal, untracked } from '@preact/signals';
import { type Cluster, readCluster } from '../store/cluster.ts';
import { membersVersion } from '../store/live.ts';
import { withRefCount } from '../store/ref-count.ts';

export type { ClusterMember } from '../store/cluster.ts';

const REFRESH_MS = 5000;

export const cluster = signal<Cluster | undefined>(undefined);
/** The error from the last attempt to read the cluster state. */
export const clusterError = signal<unknown>(undefined);

export const quorum = computed(() => cluster.value?.quorum);

export async function refreshCluster(): Promise<void> {
  try {
    cluster.value = await readCluster();
    clusterError.value = undefined;
  } catch (error) {
    clusterError.value = error;
  }
}

export const watchMembers = withRefCount(() => {
  // The server pushes an event as soon as a member comes or goes. Everything else is polled.
  const stop = effect(() => {
    // oxlint-disable-next-line no-meaningless-void-operator -- reading a signal subscribes to it
    void membersVersion.value;
    untracked(() => void refreshCluster());
  });
  const timer = setInterval(() => void refreshCluster(), REFRESH_MS);
  return () => {
    clearInterval(timer);
    stop();
  };
});
