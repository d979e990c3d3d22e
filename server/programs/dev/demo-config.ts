/** The configuration that the demo services follow, with its first release, so that others can be tried. */
import type { Client } from '../../../client/client.ts';
import { defaults } from '../../../core/wire/binary.ts';
import { PutRequest } from '../../../core/wire/messages.ts';
import { newRelease } from '../../../model/releases/publication.ts';

export const CONFIGURATION = '/config/web/';
const GREETING = 'hello';

export interface DemoOptions {
  readonly greeting?: string;
}

/** Must be called once, on a new store. */
export async function publishFirst(client: Client): Promise<void> {
  const nothing = { record: undefined, recordRevision: 0, canary: undefined, canaryRevision: 0, revision: 0 };
  const at = new Date().toISOString();
  const release = { message: 'First release', by: 'roster dev', at, on: 0, values: { greeting: GREETING } };
  const { writes } = newRelease({ prefix: CONFIGURATION, ...nothing }, release);
  const pairs = [{ key: `${CONFIGURATION}greeting`, text: GREETING }, ...writes];
  await client.txn({
    success: pairs.map(({ key, text }) => ({
      request_put: { ...defaults(PutRequest), key, value: Buffer.from(text!) },
    })),
  });
}
