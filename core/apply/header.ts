/** Response headers as created by the state machine. The serving member adds its IDs and term (server/api/rpc). */
import type { ResponseHeader } from '../wire/messages.ts';

/**
 * Creates a header with only the revision set. Always returns a new object, because the outermost header is filled in
 * later by mutation.
 */
export function createHeader(revision: number): ResponseHeader {
  return { cluster_id: 0n, member_id: 0n, revision, raft_term: 0 };
}
