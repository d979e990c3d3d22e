/** Entry point for Kubernetes support. Loaded only when `--kubernetes` is set. */
import type { Freshness } from '../../../client/mirror/freshness.ts';
import type { Logger } from '../../../lib/log/log.ts';
import { type ExplainSources, explainService } from '../../explain/kubernetes.ts';
import { Replica, type ReplicaDeps } from '../../replication/replica.ts';
import type { KubernetesStatus } from '../../replication/status.ts';
import { ApiClient } from '../../sources/kubernetes/api/client.ts';
import { KubeCredentials } from '../../sources/kubernetes/api/credentials.ts';
import type { AccessOptions } from '../../sources/kubernetes/api/kubeconfig.ts';
import type { InstanceOptions } from '../../sources/kubernetes/instances.ts';
import { KubernetesSource } from '../../sources/kubernetes/source.ts';

type ClusterOptions = AccessOptions & InstanceOptions & Pick<ReplicaDeps, 'ttlSeconds' | 'callTimeoutMs'>;

export class KubernetesCluster implements KubernetesStatus {
  readonly source: KubernetesSource;
  readonly #options: ClusterOptions;
  readonly #log: Logger;
  readonly #api: ApiClient;
  #replica: Replica | undefined;

  /** @throws UsageError if there is no usable kubeconfig */
  constructor(options: ClusterOptions, log: Logger) {
    this.#options = options;
    this.#log = log;
    this.#api = new ApiClient(new KubeCredentials(options));
    this.source = new KubernetesSource(this.#api, options, log);
    this.source.isLeader = () => this.isLeader;
  }

  get freshness(): Freshness {
    return this.source.freshness;
  }

  get isLeader(): boolean {
    return this.#replica?.isLeader ?? false;
  }

  /** Joins the leader election. The agent is responsible for closing the replica and the source. */
  join(deps: Pick<ReplicaDeps, 'client' | 'createReconciler' | 'reporter'>): Replica {
    this.#replica = new Replica({ ...this.#options, ...deps, source: this.source, log: this.#log });
    return this.#replica;
  }

  explain(service: string, evidence: ExplainSources, signal: AbortSignal): ReturnType<typeof explainService> {
    return explainService(this.#api, service, { ...this.#options, ...evidence }, signal);
  }

  close(): void {
    this.#api.close();
  }
}
