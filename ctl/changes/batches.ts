/** Batches transactions that are sent through the client. */
import { GrpcStatus, RosterError } from '../../core/errors.ts';
import { fromByteString } from '../../core/util/bytes.ts';
import { type BatchItem, TransactionBatcher } from '../../model/transfer/batches.ts';
import { CommandError } from '../context/context.ts';
import { goQuote } from '../input/go-text.ts';
import { humanizeBytes } from '../output/text.ts';

export class Batcher<T extends BatchItem> extends TransactionBatcher<T> {
  constructor(opsMax: number, concurrency: number, send: (batch: readonly T[]) => Promise<void>) {
    super(opsMax, concurrency, send, { findLimit, describeOversized: tooLargeError });
  }
}

function findLimit(error: unknown): 'operations' | 'bytes' | undefined {
  if (!(error instanceof RosterError)) return undefined;
  if (error.code === 'TooManyOps') return 'operations';
  return isTooLarge(error) ? 'bytes' : undefined;
}

/** Whether the store or its transport rejected the request as too large. */
function isTooLarge(error: RosterError): boolean {
  if (error.code === 'RequestTooLarge') return true;
  return error.status === GrpcStatus.RESOURCE_EXHAUSTED && /larger than max/.test(error.message);
}

function tooLargeError({ key, bytes }: BatchItem, cause: unknown): CommandError {
  const name = goQuote(fromByteString(key));
  const failure = new CommandError(
    `the cluster rejected ${name}: ${humanizeBytes(bytes)} exceeds the request size limit`,
  );
  failure.hint = 'raise --max-request-bytes on the members, then run the command again';
  failure.cause = cause;
  return failure;
}
