/** Flags for the Kubernetes source. */
import { type Command, InvalidArgumentError, Option } from 'commander';
import { UsageError } from '../../../core/util/usage-error.ts';
import type { Environment } from '../../../lib/flags/environment.ts';
import type { Logger } from '../../../lib/log/log.ts';
import type { AgentOptions } from '../../agent/agent-options.ts';
import { AGENT_DEFAULTS } from '../../agent/agent-options.ts';
import { ADDRESS_MODES, type AddressMode } from '../../sources/kubernetes/address-modes.ts';
import type { KubernetesCluster } from '../kubernetes/cluster.ts';

const DEFAULT_CLUSTER = 'kubernetes';
/**
 * Flags that conflict with `--kubernetes`. Replicas must agree on every instance, which rules out local sources and
 * per-replica state.
 */
const HOST_FLAGS = ['files', 'api', 'swarm', 'hostname', 'once', 'onStop', 'maxWithdrawn'];
const CONTAINER_FLAGS = ['include', 'exclude', 'explicit', 'internal', 'allAddresses', 'taggedAddress'];

export interface KubernetesFlags {
  kubernetes?: boolean;
  kubernetesCluster?: string;
  kubernetesAddress?: AddressMode;
  kubernetesContext?: string;
  kubeconfig?: string;
}

export function addKubernetesFlags(command: Command): Command {
  const options = [
    new Option('--kubernetes', "register annotated Kubernetes Services instead of this host's services").conflicts([
      ...HOST_FLAGS,
      ...CONTAINER_FLAGS,
    ]),
    new Option(
      '--kubernetes-cluster <name>',
      `unique cluster name, shared by its replicas and used as the node ID (default: ${DEFAULT_CLUSTER})`,
    ).argParser(parseClusterName),
    new Option('--kubernetes-address <type>', 'addresses to register; pod by default').choices(ADDRESS_MODES),
    new Option(
      '--kubeconfig <file>',
      "file with the Kubernetes API address and credentials (default: $KUBECONFIG, the pod's service account, or ~/.kube/config)",
    ),
    new Option('--kubernetes-context <name>', 'kubeconfig context to connect with (default: the current context)'),
  ];
  command.optionsGroup('Kubernetes:');
  for (const option of options) command.addOption(option);
  return command;
}

function parseClusterName(text: string): string {
  if (/^\w[\w.-]{0,62}$/.test(text)) return text;
  throw new InvalidArgumentError('Expected up to 63 letters, digits, ".", "_" and "-".');
}

/**
 * Returns the cluster name, or undefined unless `--kubernetes` is set.
 * @throws UsageError if the flags are inconsistent
 */
export function findClusterName(flags: KubernetesFlags & { docker: string | boolean }): string | undefined {
  if (flags.kubernetes) {
    if (typeof flags.docker !== 'string') return flags.kubernetesCluster ?? DEFAULT_CLUSTER;
    throw new UsageError('--kubernetes cannot be used with --docker; run a second agent');
  }
  const stray = flags.kubernetesCluster ?? flags.kubernetesAddress ?? flags.kubernetesContext ?? flags.kubeconfig;
  if (stray !== undefined) throw new UsageError('--kubeconfig and --kubernetes-* require --kubernetes');
  return undefined;
}

export async function openKubernetes(
  { kubeconfig, kubernetesContext: context, kubernetesAddress: address = 'pod' }: KubernetesFlags,
  { hostname: cluster, suffix = 'auto', tags = [], ttlSeconds = AGENT_DEFAULTS.ttlSeconds }: AgentOptions,
  env: Environment,
  log: Logger,
): Promise<KubernetesCluster> {
  const { KubernetesCluster } = await import('../kubernetes/cluster.ts');
  const { callTimeoutMs } = AGENT_DEFAULTS;
  const options = { kubeconfig, context, env, cluster, address, suffix, tags, ttlSeconds, callTimeoutMs };
  return new KubernetesCluster(options, log);
}
