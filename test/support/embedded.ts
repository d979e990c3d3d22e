import { type Flags, startNode } from '../../server/programs/embedded/embedded.ts';
import { freePort } from './ports.ts';

export interface EmbeddedStore {
  /** `127.0.0.1:port` of the client listener. */
  readonly endpoint: string;
  stop(): Promise<void>;
}

/**
 * Starts an in-memory member in the test's process. It cannot answer while the test blocks, as in `spawnSync`. Tests
 * that concern the member's process or disk use `startRoster`.
 */
export async function startEmbedded(flags: Flags = {}): Promise<EmbeddedStore> {
  return startNode({ port: await freePort(), flags: { 'bcrypt-cost': 4, 'log-level': 'fatal', ...flags } });
}
