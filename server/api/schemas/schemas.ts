/**
 * Validates writes against the schemas of their prefixes, and validates new schemas. The member that receives a write
 * validates it before proposing it. Applying an entry never depends on a schema, so members cannot diverge.
 */
import type { StateMachine } from '../../../core/apply/state-machine.ts';
import { GrpcStatus, otherError, RosterError } from '../../../core/errors.ts';
import type { ProposedRequest } from '../../../core/machine/machine.ts';
import { type ByteString, toByteString } from '../../../core/util/bytes.ts';
import { formatSchemaRejection, VALIDATION_TIMEOUT_MESSAGE } from '../../../lib/formats/schema/rejection.ts';
import {
  findSchemaPrefix,
  groupBySchema,
  SCHEMA_BYTES_MAX,
  SCHEMAS_MAX,
  SCHEMAS_PREFIX,
  sliceSchemaName,
  validateSchemaPrefix,
} from '../../../model/schemas/schema.ts';
import { SchemaChecker } from './checker.ts';
import { StoredSchemas } from './stored-schemas.ts';
import { listWrittenPairs, type WrittenPair } from './written-pairs.ts';

const NO_PAIRS: readonly WrittenPair[] = [];

type ValidationCallback = (error: RosterError | undefined) => void;

export class SchemaValidator {
  readonly #machine: StateMachine;
  readonly #storedSchemas: StoredSchemas;
  readonly #checker = new SchemaChecker();

  constructor(machine: StateMachine) {
    this.#machine = machine;
    this.#storedSchemas = new StoredSchemas(machine);
  }

  /**
   * Returns the key-value pairs in `request` that need validation: keys covered by a schema, and schemas themselves.
   */
  findPairsToCheck(request: ProposedRequest): readonly WrittenPair[] {
    // Fast path for most writes, without allocations.
    if (request.put !== undefined && !this.#needsCheck(request.put)) return NO_PAIRS;
    return listWrittenPairs(request, this.#machine.store).filter(this.#needsCheck);
  }

  readonly #needsCheck = ({ key }: WrittenPair): boolean => {
    const { sources } = this.#storedSchemas;
    return key.startsWith(SCHEMAS_PREFIX) || (sources.size > 0 && findSchemaPrefix(key, sources) !== undefined);
  };

  /** Calls `done` once, with the first validation error, if any. */
  check(pairs: readonly WrittenPair[], done: ValidationCallback): void {
    const { sources } = this.#storedSchemas;
    const schemas = pairs.filter(({ key }) => key.startsWith(SCHEMAS_PREFIX));
    const error = this.#checkSchemaPreconditions(schemas);
    if (error !== undefined) {
      done(error);
      return;
    }
    const steps = schemas.map((pair) => (next: ValidationCallback) => this.#checkSchema(pair, next));
    for (const [prefix, group] of groupBySchema(pairs, sources)) {
      const schema = sources.get(prefix)!;
      steps.push((next) => this.#checkValues(prefix, schema, group, next));
    }
    const next: ValidationCallback = (stepError) =>
      stepError !== undefined || steps.length === 0 ? done(stepError) : steps.pop()!(next);
    next(undefined);
  }

  close(): Promise<void> {
    return this.#checker.close();
  }

  #checkSchemaPreconditions(schemas: readonly WrittenPair[]): RosterError | undefined {
    if (schemas.length === 0) return undefined;
    const { sources } = this.#storedSchemas;
    const added = new Set<ByteString>();
    for (const { key, value } of schemas) {
      const prefix = key.slice(SCHEMAS_PREFIX.length);
      const problem = validateSchemaPrefix(prefix);
      if (problem !== undefined) return validationError(key, problem);
      if (value.length > SCHEMA_BYTES_MAX)
        return validationError(key, `schemas are limited to ${SCHEMA_BYTES_MAX / 1024} KiB`);
      if (sources.has(prefix)) continue;
      if (sources.size + added.add(prefix).size > SCHEMAS_MAX) {
        return validationError(key, `the store is limited to ${SCHEMAS_MAX} schemas: delete an unused schema first`);
      }
    }
    return undefined;
  }

  #checkSchema({ key, value }: WrittenPair, done: ValidationCallback): void {
    this.#checker.add({
      prefix: SCHEMAS_PREFIX,
      key,
      job: { schema: toByteString(value), values: [] },
      done: (found) =>
        done(found instanceof RosterError ? found : found === null ? undefined : validationError(key, found.rule)),
    });
  }

  #checkValues(prefix: ByteString, schema: ByteString, pairs: readonly WrittenPair[], done: ValidationCallback): void {
    const values = pairs.map(({ key, value }) => [sliceSchemaName(key, prefix), toByteString(value)] as const);
    this.#checker.add({
      prefix,
      key: pairs[0]!.key,
      job: { schema, values },
      done: (found) => {
        if (found === null || found instanceof RosterError) done(found ?? undefined);
        // A timeout cannot be attributed to one of several values, so the error names the prefix.
        else if (found.rule === VALIDATION_TIMEOUT_MESSAGE && pairs.length > 1)
          done(validationError(prefix, found.rule, prefix));
        else done(validationError(pairs[found.at]!.key, found.rule, prefix));
      },
    });
  }
}

function validationError(key: ByteString, rule: string, prefix?: ByteString): RosterError {
  return otherError(GrpcStatus.INVALID_ARGUMENT, `etcdserver: ${formatSchemaRejection(key, rule, prefix)}`);
}
