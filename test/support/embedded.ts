import { type Flags, type NodeOptions, startNode } from '../../server/programs/embedded/embedded.ts';
import { freePort } from './ports.ts';

export interface EmbeddedStore {
  /** `127.0.0.1:port` of the client listener. */
  readonly endpoint: string;
  stop(): Promise<void>;
}

/**
 * Starts a member in the test's process, by default in memory. It cannot answer while the test blocks, as in
 * `spawnSync`. Tests that concern the member's process or disk use `startRoster`.
 */
export async function startEmbedded(
  flags: Flags = {},
  options: Omit<NodeOptions, 'flags'> = {},
): Promise<EmbeddedStore> {
  const port = options.port ?? (await freePort());
  return startNode({ ...options, port, flags: { 'bcrypt-cost': 4, 'log-level': 'fatal', ...flags } });
}
