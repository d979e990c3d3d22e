/**
 * Streams a large response as a single JSON object, with backpressure. The output is identical to converting the whole
 * message at once. An error after the first byte aborts the connection, so that a partial response cannot be mistaken
 * for a complete response.
 */
import type { RosterError } from '../../../core/errors.ts';
import { decode } from '../../../core/wire/binary.ts';
import { toJson } from '../../../core/wire/json.ts';
import type { MessageType } from '../../../core/wire/schema.ts';
import type { PiecedReply, PieceSink } from '../../../lib/grpc/call/pieced-reply.ts';
import { LONG_READ_BUFFER_BYTES, TextBody } from '../http/text-body.ts';

export function piecedJson(type: MessageType<object>, reply: PiecedReply): ReadableStream<Uint8Array> {
  const body = new TextBody(LONG_READ_BUFFER_BYTES);
  const answer = new PiecedAnswer(type, body);
  body.onDrain = () => reply.drained();
  body.onLeave = () => reply.cancel();
  reply.begin(answer);
  return body.stream;
}

/** Matches the start of a list field, which is always the only field in its chunk. */
const LIST = /^"\w+":\[/;

class PiecedAnswer implements PieceSink {
  readonly #type: MessageType<object>;
  readonly #body: TextBody;
  /** The opening text of the current list, which the next chunk may continue. */
  #list: string | undefined;
  #first = true;

  constructor(type: MessageType<object>, body: TextBody) {
    this.#type = type;
    this.#body = body;
  }

  write(piece: Uint8Array): boolean {
    const fields = toJson(this.#type, decode(this.#type, piece)).slice(1, -1);
    const list = LIST.exec(fields)?.[0];
    if (list !== undefined && list === this.#list) return this.#body.write(`,${fields.slice(list.length, -1)}`);
    if (fields === '') return !this.#body.full;
    const before = this.#first ? '{' : `${this.#closing},`;
    this.#first = false;
    this.#list = list;
    return this.#body.write(before + (list === undefined ? fields : fields.slice(0, -1)));
  }

  end(): void {
    this.#body.write(this.#first ? '{}' : `${this.#closing}}`);
    this.#body.end();
  }

  fail(error: RosterError): void {
    this.#body.breakOff(error);
  }

  get #closing(): string {
    return this.#list === undefined ? '' : ']';
  }
}
