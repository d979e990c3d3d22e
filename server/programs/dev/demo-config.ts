/** The configuration that the demo services follow, with its first release, so that others can be tried. */
import type { Client } from '../../../client/client.ts';
import { ClientStore } from '../../../client/model-store.ts';
import { planEdits } from '../../../model/releases/plan.ts';
import { commit, prepareRelease } from '../../../model/releases/publication.ts';
import { ReleaseReader } from '../../../model/releases/reader.ts';

export const CONFIGURATION = '/config/web/';
const GREETING = 'hello';

export interface DemoOptions {
  readonly greeting?: string;
}

/** Must be called once, on a new store. */
export async function publishFirst(client: Client): Promise<void> {
  const store = new ClientStore(client);
  const configuration = await new ReleaseReader(store).readConfiguration(CONFIGURATION);
  const { changes } = planEdits(configuration, new Map([[`${CONFIGURATION}greeting`, GREETING]]));
  await commit(store, prepareRelease(configuration, { changes, message: 'First release', by: 'roster dev' }));
}
