/**
 * Splits a byte stream into JSON objects, which may be separated by whitespace. Only finds object boundaries;
 * validation is left to the parser.
 */
import { isUtf8 } from 'node:buffer';
import { GrpcStatus, otherError } from '../../../core/errors.ts';
import { scanScalar } from '../../../core/wire/json-scanner.ts';

const OPEN_BRACE = 0x7b;
const CLOSE_BRACE = 0x7d;
const OPEN_BRACKET = 0x5b;
const CLOSE_BRACKET = 0x5d;
const QUOTE = 0x22;
const BACKSLASH = 0x5c;

export class JsonStreamSplitter {
  readonly #bytesMax: number;
  #parts: Uint8Array[] = [];
  #bytes = 0;
  #depth = 0;
  #inString = false;
  #escaped = false;

  /** `bytesMax` limits the size of each object. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /**
   * Yields the text of each object that ends in this chunk. Throws a RosterError, after yielding any preceding objects,
   * if an object exceeds the limit or the input is not an object.
   */
  *push(chunk: Uint8Array): Generator<string, void> {
    let start = 0;
    for (let i = 0; i < chunk.length; i++) {
      const byte = chunk[i]!;
      if (this.#depth === 0) {
        if (byte === OPEN_BRACE) {
          this.#depth = 1;
          start = i;
        } else if (byte > 0x20) throw unexpectedTokenError(chunk.subarray(i));
      } else if (this.#step(byte)) {
        this.#append(chunk.subarray(start, i + 1));
        yield this.#take();
      }
    }
    if (this.#depth > 0) this.#append(chunk.slice(start));
  }

  /** Called when the input has ended. Throws if it ended inside an object. */
  end(): void {
    if (this.#depth > 0) throw invalidArgumentError('unexpected EOF');
  }

  /** Advances one byte within an object. Returns true if the byte closes the top-level object. */
  #step(byte: number): boolean {
    if (this.#inString) {
      if (this.#escaped) this.#escaped = false;
      else if (byte === BACKSLASH) this.#escaped = true;
      else if (byte === QUOTE) this.#inString = false;
      return false;
    }
    if (byte === QUOTE) this.#inString = true;
    else if (byte === OPEN_BRACE || byte === OPEN_BRACKET) this.#depth++;
    else if (byte === CLOSE_BRACE || byte === CLOSE_BRACKET) return --this.#depth === 0;
    return false;
  }

  #append(part: Uint8Array): void {
    this.#bytes += part.length;
    if (this.#bytes > this.#bytesMax) {
      throw otherError(
        GrpcStatus.RESOURCE_EXHAUSTED,
        `request body larger than max (${this.#bytes} vs. ${this.#bytesMax})`,
      );
    }
    this.#parts.push(part);
  }

  #take(): string {
    const whole = Buffer.concat(this.#parts);
    this.#parts = [];
    this.#bytes = 0;
    if (!isUtf8(whole)) throw invalidArgumentError('proto: syntax error: invalid UTF-8 in string');
    return whole.toString('utf8');
  }
}

function invalidArgumentError(message: string) {
  return otherError(GrpcStatus.INVALID_ARGUMENT, message);
}

/** Matches the message from Go's decoders, like the other request errors. */
function unexpectedTokenError(bytes: Uint8Array) {
  const text = Buffer.from(bytes).toString('utf8');
  const token = text.startsWith('[') ? '[' : text.slice(0, scanScalar(text, 0));
  return invalidArgumentError(`proto: syntax error (line 1:1): unexpected token ${token}`);
}
