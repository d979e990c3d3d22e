/** Reads the memory use of a server from its /metrics. */

import { getText } from '../../connection/http.ts';
import { CommandError, type Context } from '../../context/context.ts';

/** The resident memory of the first endpoint. Rejects with a CommandError if it does not report it. */
export async function residentBytes(context: Context): Promise<number> {
  const endpoint = context.globals.endpoints[0]!;
  const text = await getText(context, endpoint, '/metrics').catch(() => '');
  const found = /^process_resident_memory_bytes (\S+)/m.exec(text)?.[1];
  if (found !== undefined) return Number(found);
  throw new CommandError(`could not read process_resident_memory_bytes from the /metrics of ${endpoint}`);
}
