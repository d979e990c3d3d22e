/** Validates a release as a whole. The checker is downloaded only if a schema applies. */
import { CHECK_MS_MAX, computeParseBudgetMs, VALIDATION_TIMEOUT_MESSAGE } from '../../lib/formats/schema/rejection.ts';
import { applyChanges, type PlannedChange } from '../../model/releases/plan.ts';
import type { Configuration } from '../../model/releases/reader.ts';
import { findSchemaViolation, type SchemaSubject } from '../../model/schemas/release-check.ts';
import { toDisplayText } from '../store/bytes.ts';
import { ConsoleStore } from '../store/model-store.ts';
import { t } from '../text/text.ts';
import { preconditionFailed } from './errors.ts';
import type { CheckMessage } from './schema-worker.ts';

/** Describes the rule that the configuration would break after `changes`; undefined if there is none. */
export async function describeSchemaViolation(
  configuration: Configuration,
  changes: readonly PlannedChange[],
): Promise<string | undefined> {
  const values = applyChanges(configuration, changes);
  const bytes = [...values].reduce((sum, [key, value]) => sum + key.length + value.length, 0);
  const violation = await findSchemaViolation(new ConsoleStore(), configuration.prefix, values, (subject) =>
    checkInWorker(subject, CHECK_MS_MAX + computeParseBudgetMs(bytes)),
  );
  if (violation === undefined) return undefined;
  return t('The release does not match the schema for {prefix}: {rule}', {
    prefix: toDisplayText(violation.prefix),
    rule: violation.rule,
  });
}

async function checkInWorker(subject: SchemaSubject, timeoutMs: number): Promise<string | undefined> {
  const worker = new Worker(new URL('./schema-worker.ts', import.meta.url), { type: 'module' });
  let timer: ReturnType<typeof setTimeout> | undefined;
  try {
    return await new Promise((resolve, reject) => {
      worker.onerror = () => reject(new Error(t('Failed to run schema validation. Reload the page and try again.')));
      worker.onmessage = ({ data }: MessageEvent<CheckMessage>) => {
        // The download does not count toward the timeout.
        if (data.kind === 'started') timer = setTimeout(() => resolve(VALIDATION_TIMEOUT_MESSAGE), timeoutMs);
        else if (data.kind === 'checked') resolve(data.rule);
        else
          reject(
            preconditionFailed(
              t('The schema for {prefix} is invalid: {why}', { prefix: toDisplayText(subject.prefix), why: data.why }),
            ),
          );
      };
      worker.postMessage(subject);
    });
  } finally {
    clearTimeout(timer);
    worker.terminate();
  }
}
