/**
 * Parses the author of a write and the reason for it from the call metadata (core/wire/history.ts). While auth is
 * enabled, the authenticated user overrides the client-supplied name.
 */
import { GrpcStatus, otherError, RosterError } from '../../../core/errors.ts';
import { type ByteString, fromByteString, utf8Length, utf8ToText } from '../../../core/util/bytes.ts';
import { AUTHOR_BYTES_MAX, AUTHOR_HEADER, REASON_BYTES_MAX, REASON_HEADER } from '../../../core/wire/history.ts';
import type { Signature } from '../../../core/wire/stored.ts';
import type { CallContext } from '../../../lib/grpc/call/service.ts';
import { isAgentClient } from '../../../model/records/authors.ts';

const ESCAPED_BYTE = /%([0-9A-Fa-f]{2})/g;
const CONTROL_CHARACTER = /[\p{Cc}\u2028\u2029]/u;

/**
 * Returns undefined if the client sent no author information, and INVALID_ARGUMENT if a header is malformed or too
 * long.
 */
export function parseAttribution(call: CallContext): Signature | RosterError | undefined {
  const sentName = call.metadata(AUTHOR_HEADER);
  const sentReason = call.metadata(REASON_HEADER);
  const { commonName = '' } = call;
  if (sentName === undefined && sentReason === undefined && commonName === '') return undefined;
  const name = decodeHeader(AUTHOR_HEADER, sentName, AUTHOR_BYTES_MAX);
  if (name instanceof RosterError) return name;
  const reason = decodeHeader(REASON_HEADER, sentReason, REASON_BYTES_MAX);
  if (reason instanceof RosterError) return reason;
  const automated = isAgentClient(name);
  if (call.admission !== undefined) {
    return reason === '' && !automated ? undefined : { name: '', verified: false, reason, automated };
  }
  const verified = commonName !== '';
  if (!verified && name === '' && reason === '') return undefined;
  return { name: verified ? commonName : name, verified, reason, automated };
}

/** `sent` has one character per byte. */
function decodeHeader(header: string, sent: ByteString | undefined, bytesMax: number): string | RosterError {
  if (sent === undefined) return '';
  const unescaped = sent.replace(ESCAPED_BYTE, (_, digits: string) => String.fromCharCode(Number.parseInt(digits, 16)));
  const text = utf8ToText(fromByteString(unescaped))?.trim();
  if (text === undefined) return invalidHeaderError(header, 'is not valid UTF-8: encode it with encodeURIComponent');
  if (CONTROL_CHARACTER.test(text))
    return invalidHeaderError(header, 'contains a line break or other control character: use a single line of text');
  const length = utf8Length(text);
  if (length <= bytesMax) return text;
  return invalidHeaderError(header, `is too long: ${length} bytes (limit ${bytesMax})`);
}

function invalidHeaderError(header: string, problem: string): RosterError {
  return otherError(GrpcStatus.INVALID_ARGUMENT, `the ${header} header ${problem}`);
}
