/** Point-in-time reads. */

import { formatDayAndTime } from '../text/relative-time.ts';
import { t } from '../text/text.ts';
import type { Bytes } from './bytes.ts';
import { type Pair, readKey } from './keys.ts';
import { rpc } from './session.ts';

/**
 * Returns the store's revision at the given time. Rejects with a user-facing message if no history exists for that
 * time.
 */
export async function readRevisionAt(time: Date): Promise<number> {
  const { revision = '0', first_time_ms: first = '0' } = await rpc<{ revision?: string; first_time_ms?: string }>(
    'history/revisionat',
    { time_ms: String(time.getTime()) },
  );
  if (revision !== '0') return Number(revision);
  throw new Error(
    first === '0'
      ? t('No timestamped history is available yet.')
      : t('History is available only from {time} onward.', { time: formatDayAndTime(Number(first)) }),
  );
}

export async function readKeyAtTime(key: Bytes, time: Date): Promise<{ pair: Pair | undefined }> {
  return readKey(key, await readRevisionAt(time));
}
