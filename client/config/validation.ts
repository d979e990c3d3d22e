/**
 * Validates a configuration against the application's schema and formats the error, which may be written to the store.
 */
import { GrpcStatus, otherError } from '../../core/errors.ts';
import { mergeLayers } from '../../model/config/layers.ts';
import type { Layer } from '../live/snapshot-file.ts';
import { validateTree } from './list-inference.ts';
import { readIssuePath, type SchemaIssue, type SchemaResult, type StandardSchema } from './standard-schema.ts';

const REDACTED_REASON = 'the reason is hidden because it may contain a secret';

/** Rejects with an error that lists the invalid keys, or with any error that the schema throws. */
export async function validate<T>(schema: StandardSchema<T>, layers: readonly Layer[]): Promise<T> {
  const result = await validateTree(schema, mergeLayers(layers));
  if (result.issues === undefined) return result.value;
  const reasons = result.issues.map((issue) => describeIssue(issue, layers));
  if (layers.every(({ values }) => Object.keys(values).length === 0)) {
    reasons.unshift(`no keys found under ${layers.map(({ prefix }) => prefix).join(' or ')}`);
  }
  throw invalidConfigError(reasons);
}

/**
 * A schema can transform a secret arbitrarily, so secrets cannot be redacted by searching messages or paths. Instead,
 * after a failure the schema is rerun on the encrypted values, and the error quotes only the issues that both runs
 * report.
 */
export async function validateDecrypted<T>(
  schema: StandardSchema<T>,
  decrypted: readonly Layer[],
  encrypted: readonly Layer[],
): Promise<T> {
  const result = await tryValidate(schema, decrypted);
  if (result === undefined) throw invalidConfigError([`the schema threw an error; ${REDACTED_REASON}`]);
  if (result.issues === undefined) return result.value;
  const { issues = [] } = (await tryValidate(schema, encrypted)) ?? {};
  const safeReasons = new Set(issues.map((issue) => describeIssue(issue, encrypted)));
  const reasons = result.issues.map((issue) => {
    const reason = describeIssue(issue, encrypted);
    return safeReasons.has(reason) ? reason : `${findNearestStoredKey(issue, encrypted)}: ${REDACTED_REASON}`;
  });
  throw invalidConfigError([...new Set(reasons)]);
}

/** Returns undefined if the schema throws. */
async function tryValidate<T>(
  schema: StandardSchema<T>,
  layers: readonly Layer[],
): Promise<SchemaResult<T> | undefined> {
  try {
    return await validateTree(schema, mergeLayers(layers));
  } catch {
    return undefined;
  }
}

function describeIssue(issue: SchemaIssue, layers: readonly Layer[]): string {
  const name = readIssuePath(issue).join('/');
  return `${findStoredKey(name, layers) ?? (name || 'all keys')}: ${issue.message}`;
}

/**
 * Truncates the issue's path to a stored key, because the rest of the path may reveal the structure of a parsed secret.
 */
function findNearestStoredKey(issue: SchemaIssue, layers: readonly Layer[]): string {
  for (const names = readIssuePath(issue); names.length > 0; names.pop()) {
    const key = findStoredKey(names.join('/'), layers);
    if (key !== undefined) return key;
  }
  return 'a value';
}

function findStoredKey(name: string, layers: readonly Layer[]): string | undefined {
  const layer = layers.findLast(({ values }) => Object.hasOwn(values, name));
  return layer && layer.prefix + name;
}

const invalidConfigError = (reasons: readonly string[]): Error =>
  otherError(GrpcStatus.FAILED_PRECONDITION, `invalid configuration: ${reasons.join('; ')}`);
