/**
 * Streams a large response as a single JSON object, with backpressure. The output is identical to converting the whole
 * message at once. An error after the first byte aborts the connection, so that a partial response cannot be mistaken
 * for a complete response.
 */
import type { RosterError } from '../../../core/errors.ts';
import { decode } from '../../../core/wire/binary.ts';
import { toJson } from '../../../core/wire/json.ts';
import type { MessageType } from '../../../core/wire/schema.ts';
import type { ChunkedReply, ChunkSink } from '../../../lib/grpc/call/chunked-reply.ts';
import { LONG_READ_BUFFER_BYTES, StreamingBody } from '../http/streaming-body.ts';

export function streamChunkedJson(type: MessageType<object>, reply: ChunkedReply): ReadableStream<Uint8Array> {
  const body = new StreamingBody(LONG_READ_BUFFER_BYTES);
  const sink = new ChunkedJsonWriter(type, body);
  body.onDrain = () => reply.drained();
  body.onDisconnect = () => reply.cancel();
  reply.begin(sink);
  return body.stream;
}

/** Matches the start of a list field, which is always the only field in its chunk. */
const LIST_START = /^"\w+":\[/;

class ChunkedJsonWriter implements ChunkSink {
  readonly #type: MessageType<object>;
  readonly #body: StreamingBody;
  /** The opening text of the current list, which the next chunk may continue. */
  #openListPrefix: string | undefined;
  #isFirstField = true;

  constructor(type: MessageType<object>, body: StreamingBody) {
    this.#type = type;
    this.#body = body;
  }

  write(piece: Uint8Array): boolean {
    const fields = toJson(this.#type, decode(this.#type, piece)).slice(1, -1);
    const list = LIST_START.exec(fields)?.[0];
    if (list !== undefined && list === this.#openListPrefix)
      return this.#body.write(`,${fields.slice(list.length, -1)}`);
    if (fields === '') return !this.#body.isFull;
    const prefix = this.#isFirstField ? '{' : `${this.#closingText},`;
    this.#isFirstField = false;
    this.#openListPrefix = list;
    return this.#body.write(prefix + (list === undefined ? fields : fields.slice(0, -1)));
  }

  end(): void {
    this.#body.write(this.#isFirstField ? '{}' : `${this.#closingText}}`);
    this.#body.end();
  }

  fail(error: RosterError): void {
    this.#body.abort(error);
  }

  get #closingText(): string {
    return this.#openListPrefix === undefined ? '' : ']';
  }
}
