import type { TestContext } from 'vitest';
import { findDockerSkipReason, type RunningDocker, startDocker } from '../support/docker.ts';
import { requireNamespaces } from '../support/namespaces.ts';
import { requirePeers } from '../support/peers.ts';

/**
 * Starts a Docker engine that publishes ports on all addresses, as the docs do, but inside its own network namespace.
 * Skips the test if the environment does not support this.
 */
export function startIsolatedDocker(context: TestContext): Promise<RunningDocker> {
  const { dockerd, busybox } = requirePeers(context, 'dockerd', 'busybox');
  const skipReason = findDockerSkipReason();
  if (skipReason !== undefined) context.skip(skipReason);
  requireNamespaces(context, 'net');
  return startDocker(dockerd, busybox, { isolated: true });
}
