/**
 * Resets a lost root password. Editing one member's database would make the members diverge, so `roster recover` only
 * stages the new hash in the data directory, and the member proposes it as an ordinary log entry on its next start.
 */
import { existsSync } from 'node:fs';
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type AuthStore, ROOT_USER } from '../../../core/auth/auth-store.ts';
import { GrpcStatus, otherError, RosterError } from '../../../core/errors.ts';
import { INTERNAL_REQUESTER } from '../../../core/node/components.ts';
import type { Node } from '../../../core/node/node.ts';
import { sleep } from '../../../lib/async/wait.ts';
import { replaceFile } from '../../../lib/files/replace-file.ts';
import type { Logger } from '../../config/log.ts';
import { syncDirectory } from '../../storage/disk/marker.ts';
import { hashPassword, isBcryptHash, WorkerPasswords } from './passwords.ts';

const RESET_FILE_NAME = 'root-password-reset';
const RETRY_MS = 1_000;

export interface PasswordResetDeps {
  readonly dataDir: string;
  readonly auth: AuthStore;
  readonly node: Pick<Node, 'propose'>;
  readonly log: Logger;
  readonly onReset: () => void;
}

/**
 * The caller must hold the data directory lock. Rejects with a RosterError if root's password cannot be set to this
 * value.
 */
export async function stageRootPassword(dataDir: string, auth: AuthStore, password: string): Promise<void> {
  const blocker = findResetBlocker(auth);
  if (blocker !== undefined) {
    throw otherError(GrpcStatus.FAILED_PRECONDITION, `cannot reset the root password: ${blocker}`);
  }
  const passwords = new WorkerPasswords();
  try {
    await replaceFile(join(dataDir, RESET_FILE_NAME), Buffer.from(await hashPassword(passwords, password)).toString());
  } finally {
    await passwords.close();
  }
  syncDirectory(dataDir);
}

/** Retries until the cluster has committed the staged password, if there is one, or `signal` is aborted. */
export async function commitRootPassword(deps: PasswordResetDeps, signal: AbortSignal): Promise<void> {
  const { dataDir, auth, node, log } = deps;
  const path = join(dataDir, RESET_FILE_NAME);
  if (!existsSync(path)) return;
  const password_hash = await readFile(path);
  const change = { name: ROOT_USER, password_hash, no_password: false };
  while (!signal.aborted) {
    const blocker = isBcryptHash(password_hash) ? findResetBlocker(auth) : `${path} is damaged`;
    if (blocker !== undefined) {
      log.error(`discarded the root password from roster recover: ${blocker}`);
      return discardStagedPassword(dataDir);
    }
    const result = await new Promise<object>((resolve) =>
      node.propose({ auth_user_change_password: change, requester: INTERNAL_REQUESTER }, resolve),
    );
    if (!(result instanceof RosterError)) {
      log.warn('the root password has been reset by roster recover');
      deps.onReset();
      return discardStagedPassword(dataDir);
    }
    log.warn({ error: result }, 'cannot reset the root password yet; retrying');
    await sleep(RETRY_MS, signal);
  }
}

/** Syncs the deletion to disk, because a repeated reset would undo later password changes. */
async function discardStagedPassword(dataDir: string): Promise<void> {
  await rm(join(dataDir, RESET_FILE_NAME));
  syncDirectory(dataDir);
}

function findResetBlocker(auth: AuthStore): string | undefined {
  const root = auth.user(ROOT_USER);
  if (root === undefined) return 'this member has no root user';
  if (root.options?.no_password) return 'root has no password; issue a client certificate with the common name root';
  return undefined;
}
