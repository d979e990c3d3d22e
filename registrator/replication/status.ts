import type { Freshness } from '../../client/mirror/freshness.ts';

export interface KubernetesStatus {
  readonly freshness: Freshness;
  readonly isLeader: boolean;
}
