/** Reads a server's memory usage from its /metrics endpoint. */

import { fetchText } from '../../connection/http.ts';
import { CommandError, type Context } from '../../context/context.ts';

/** Returns the first endpoint's resident memory. Rejects with a CommandError if the metric is unavailable. */
export async function fetchResidentBytes(context: Context): Promise<number> {
  const endpoint = context.globals.endpoints[0]!;
  const text = await fetchText(context, endpoint, '/metrics').catch(() => '');
  const found = /^process_resident_memory_bytes (\S+)/m.exec(text)?.[1];
  if (found !== undefined) return Number(found);
  throw new CommandError(`could not read process_resident_memory_bytes from the /metrics of ${endpoint}`);
}
