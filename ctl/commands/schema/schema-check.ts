/**
 * Validates values against the store's schemas before writing them, even if the store cannot enforce schemas itself.
 */
import type { KeyValue } from '../../../client/index.ts';
import { isDenial } from '../../../client/kv/denial.ts';
import { ClientStore } from '../../../client/kv/model-store.ts';
import { type ByteString, fromByteString, toByteString } from '../../../core/util/bytes.ts';
import {
  CHECK_MS_MAX,
  computeParseBudgetMs,
  formatSchemaRejection,
  VALIDATION_TIMEOUT_MESSAGE,
} from '../../../lib/formats/schema/rejection.ts';
import { Schema, SchemaError } from '../../../lib/formats/schema/schema.ts';
import { runWithCpuLimit } from '../../../lib/host/cpu-time.ts';
import { byteStringToText } from '../../../lib/text/byte-text.ts';
import type { Values } from '../../../model/releases/values.ts';
import { findSchemaViolation, LAYERS_KEYWORD, listSchemaPrefixes } from '../../../model/schemas/release-check.ts';
import { formatSchemaKey, groupBySchema, KEY_SYNTAX, sliceSchemaName } from '../../../model/schemas/schema.ts';
import { formatDisplayKey, shellQuoteKey } from '../../changes/change-format.ts';
import type { KeyEdit } from '../../changes/changes.ts';
import { pluralize } from '../../changes/plan.ts';
import { CommandError, type Context } from '../../context/context.ts';
import { formatSchemaHint } from '../../context/hints.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';

/** Maximum number of schema violations to list. */
const REPORTED_VIOLATIONS_MAX = 20;

type Pair = Pick<KeyValue, 'key' | 'value'>;

/** Reads the schema stored for this exact prefix. */
export async function readStoredSchema({ client, call }: Context, prefix: ByteString): Promise<Uint8Array | undefined> {
  return (await client.range({ key: formatSchemaKey(prefix) }, call)).kvs[0]?.value;
}

/** Collects schema violations. All are counted, but only the first few are listed. */
export class SchemaViolations {
  count = 0;
  readonly #lines: string[] = [];

  async check(prefix: ByteString, schema: Schema, pairs: readonly Pair[]): Promise<void> {
    // Imported lazily because most commands never encounter a schema.
    const { findViolation: brokenRule } = await import('../../../lib/formats/schema/check.ts');
    for (const { key, value } of pairs) {
      const rule = runCheck(() => brokenRule(schema, sliceSchemaName(key, prefix), toByteString(value)), value.length);
      if (rule === undefined) continue;
      // Fail immediately, because every remaining value could take just as long.
      if (rule === VALIDATION_TIMEOUT_MESSAGE) throw new CommandError(formatSchemaRejection(key, rule, prefix));
      if (++this.count <= REPORTED_VIOLATIONS_MAX) this.#lines.push(formatSchemaRejection(key, rule));
    }
  }

  show({ io }: Context): void {
    const more = this.count > REPORTED_VIOLATIONS_MAX ? [`and ${this.count - REPORTED_VIOLATIONS_MAX} more`] : [];
    for (const line of [...this.#lines, ...more]) io.stderr.write(`! ${line}\n`);
  }

  /** For example, `2 values do not match`. */
  get summary(): string {
    return `${pluralize(this.count, 'value')} ${this.count === 1 ? 'does' : 'do'} not match`;
  }
}

function runCheck(check: () => string | undefined, bytes: number): string | undefined {
  const run = runWithCpuLimit(check, CHECK_MS_MAX + computeParseBudgetMs(bytes));
  return run === undefined ? VALIDATION_TIMEOUT_MESSAGE : run.result;
}

/**
 * Throws a CommandError if a new value under `rootPrefix` violates its schema. Schemas that the user cannot read are
 * left for the store to enforce.
 */
export async function assertMatchesSchemas(
  context: Context,
  rootPrefix: ByteString,
  changes: readonly KeyEdit[],
  isRollback = false,
): Promise<void> {
  const pairs = changes.flatMap(({ after }) => after ?? []);
  if (pairs.length === 0) return;
  for (const [prefix, group] of groupBySchema(
    pairs,
    await listSchemaPrefixes(new ClientStore(context.client, context.call), rootPrefix),
  )) {
    const stored = await readStoredSchema(context, prefix);
    if (stored === undefined) continue;
    const violations = new SchemaViolations();
    await violations.check(prefix, parseStoredSchema(prefix, stored), group);
    if (violations.count === 0) continue;
    violations.show(context);
    const name = formatDisplayKey(prefix);
    const failure = new CommandError(`${violations.summary} the schema for ${name}; nothing was changed`);
    failure.hint = isRollback
      ? `to roll back anyway, save the schema (rosterctl config schema ${shellQuoteKey(prefix)} > schema.json), remove it (rosterctl config schema ${shellQuoteKey(prefix)} --delete), and try again`
      : formatSchemaHint(byteStringToText(prefix));
    throw failure;
  }
}

/**
 * Checks the rules that span multiple keys. For a rollback, violations are only warnings, because a newer schema must
 * not block it.
 */
export async function checkRelease(
  context: Context,
  prefix: ByteString,
  values: Values,
  isRollback = false,
): Promise<void> {
  const bytes = [...values].reduce((sum, [key, value]) => sum + key.length + value.length, 0);
  const violation = await findSchemaViolation(
    new ClientStore(context.client, context.call),
    prefix,
    values,
    async (subject) => {
      const { findDirectoryViolation: brokenFolderRule } = await import('../../../lib/formats/schema/check.ts');
      const schema = parseStoredSchema(subject.prefix, fromByteString(subject.text));
      return runCheck(() => brokenFolderRule(schema, subject.names, subject.folder), bytes);
    },
  ).catch((error: unknown) => {
    if (!isRollback || !(isDenial(error) || error instanceof CommandError)) throw error;
    context.warnOnce(`Warning: cannot validate the release: ${error.message}`);
  });
  if (violation === undefined) return;
  const message = `the release does not match the schema for ${formatDisplayKey(violation.prefix)}: ${sanitizeForTerminal(violation.rule)}`;
  if (isRollback) return context.warnOnce(`Warning: ${message}`);
  const failure = new CommandError(`${message}; nothing was changed`);
  failure.hint = `correct the values; if another layer provides them, list its prefix in the schema under "${LAYERS_KEYWORD}"`;
  throw failure;
}

function parseStoredSchema(prefix: ByteString, stored: Uint8Array): Schema {
  try {
    return Schema.parse(Buffer.from(stored).toString(), KEY_SYNTAX);
  } catch (error) {
    if (!(error instanceof SchemaError)) throw error;
    const failure = new CommandError(`the schema for ${formatDisplayKey(prefix)} is invalid: ${error.message}`);
    failure.hint = formatSchemaHint(byteStringToText(prefix));
    throw failure;
  }
}
