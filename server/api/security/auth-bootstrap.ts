/**
 * Enables authentication when a new cluster first starts with a root password in its environment. Never modifies a
 * store that has keys or whose users have been changed.
 */

import type { StateMachine } from '../../../core/apply/state-machine.ts';
import { ROOT_USER } from '../../../core/auth/auth-store.ts';
import { ROOT_ROLE } from '../../../core/auth/permit.ts';
import type { ProposedRequest } from '../../../core/machine/machine.ts';
import type { Node } from '../../../core/node/node.ts';
import { sleep } from '../../../lib/async/wait.ts';
import type { Logger } from '../../config/log.ts';
import { hashPassword, type Passwords } from './passwords.ts';

export interface AuthBootstrapDeps {
  readonly machine: Pick<StateMachine, 'auth' | 'store'>;
  readonly node: Pick<Node, 'propose'>;
  readonly passwords: Passwords;
  readonly log: Logger;
}

const RETRY_MS = 500;
/**
 * The auth revision after the root user has been added and granted its role. Disabling auth increases the revision
 * further.
 */
const BOOTSTRAP_REVISION_MAX = 3;

/**
 * Returns a task to run once the cluster has a leader and before clients are accepted, or undefined if there is nothing
 * to do. `isNewCluster` is true if this member is bootstrapping a new cluster. Rejects with a RosterError if the
 * password is invalid.
 */
export async function prepareAuthBootstrap(
  password: string | undefined,
  isNewCluster: boolean,
  deps: AuthBootstrapDeps,
): Promise<((signal: AbortSignal) => Promise<void>) | undefined> {
  const { machine, passwords } = deps;
  if (password === undefined || !isNewCluster || !isFreshCluster(machine)) return undefined;
  const hash = await hashPassword(passwords, password);
  return (signal) => enableAuth(hash, deps, signal);
}

/** Call only after the member has caught up. Until then, it cannot know whether authentication is enabled. */
export function warnOfIgnoredPassword({ machine, log }: AuthBootstrapDeps): void {
  if (machine.auth.enabled) return;
  log.warn(
    'ETCD_ROOT_PASSWORD is ignored: it only applies when a new cluster starts for the first time. ' +
      'Authentication is disabled; to enable it, run rosterctl auth enable',
  );
}

/** Also true if {@link enableAuth} was interrupted. */
function isFreshCluster({ auth, store }: AuthBootstrapDeps['machine']): boolean {
  const onlyRoot = auth.userNames().every((name) => name === ROOT_USER);
  return !auth.enabled && auth.revision <= BOOTSTRAP_REVISION_MAX && store.revision === 1 && onlyRoot;
}

/** Several members may run this concurrently. The first member's password wins. */
async function enableAuth(
  hash: Uint8Array,
  { machine, node, log }: AuthBootstrapDeps,
  signal: AbortSignal,
): Promise<void> {
  const steps: readonly ProposedRequest[] = [
    { auth_user_add: { name: ROOT_USER, password_hash: hash, no_password: false } },
    { auth_user_grant_role: { user: ROOT_USER, role: ROOT_ROLE } },
    { auth_enable: {} },
  ];
  while (!signal.aborted && isFreshCluster(machine)) {
    // A step that another member has already completed fails harmlessly.
    for (const step of steps) await new Promise<object>((resolve) => node.propose(step, resolve));
    if (!machine.auth.enabled) await sleep(RETRY_MS, signal);
  }
  if (machine.auth.enabled) log.info('authentication is enabled; the root password was set from ETCD_ROOT_PASSWORD');
}
