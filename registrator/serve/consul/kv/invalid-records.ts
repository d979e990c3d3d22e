/** Any store client can write under `/_roster/consul/`, so readers skip and report invalid records. */
import type { z } from 'zod';
import { SkippedKeys } from '../../../../client/mirror/skipped-keys.ts';
import { byteStringToUtf8 } from '../../../../core/util/bytes.ts';
import type { KeyValue } from '../../../../core/wire/messages.ts';
import type { Logger } from '../../../../lib/log/log.ts';

/** Maximum number of invalid records tracked. Additional records are not logged. */
export const REPORTS_MAX = 1_000;

export type InvalidRecordHandler = (record: Pick<KeyValue, 'key'>, reason: string) => void;

export function createInvalidRecordLogger(log: Logger): InvalidRecordHandler {
  const skipped = new SkippedKeys(
    ({ key, reason }) => log.warn({ key, reason }, 'invalid Consul record skipped'),
    REPORTS_MAX,
  );
  return ({ key }, reason) => {
    skipped.set(byteStringToUtf8(key), reason);
    skipped.flush();
  };
}

/** Returns undefined unless the value is JSON that matches the schema. */
export function parseRecord<T>(pair: KeyValue, schema: z.ZodType<T>, onDamaged?: InvalidRecordHandler): T | undefined {
  let json: unknown;
  try {
    json = JSON.parse(Buffer.from(pair.value).toString('utf8'));
  } catch {
    onDamaged?.(pair, 'the value is not valid JSON');
    return undefined;
  }
  const { data, error } = schema.safeParse(json);
  if (error !== undefined) onDamaged?.(pair, `invalid ${error.issues[0]!.path.join('.') || 'value'}`);
  return data;
}
